"""The typed results of the methods for schedules. `results` explains how such a view reads the service's JSON."""

from __future__ import annotations

from datetime import date, datetime

from .results import JsonView, _Field, _number, _object, _optional, _optional_text, _text, _texts, _time


def _day_or_time(text: str | None) -> date | None:
    if text is None:
        return None
    return datetime.fromisoformat(text.upper()) if ":" in text else date.fromisoformat(text)


class ScheduleOutcome(JsonView):
    """How a schedule's last time went. A retry or a make-up counts."""

    _SHOWN = ("status", "scheduled_at", "run_id")

    status = _text("Status")
    """`Succeeded`, `Failed`, `Cancelled`, `Skipped` or `Unfinished`."""

    scheduled_at = _time("ScheduledTimestamp")
    """The scheduled time."""

    run_id = _optional_text("Id")
    """The run that has succeeded, or else the time's latest run; None if the time got no run."""


class JobSchedule(JsonView):
    """A schedule as it was when it was read."""

    _SHOWN = ("job", "id", "alias", "cron", "paused")

    job = _text("Name")
    """The name of its job."""

    id = _text("Id")
    """Every method for schedules takes it in the place of the alias."""

    alias = _optional_text("Alias")
    """The name that it was set with; None if it has none, and for a caller without a role."""

    cron = _text("Schedule")
    """Its cron expression."""

    time_zone = _text("TimeZone")
    """The IANA zone of `cron`."""

    paused = _Field("Paused", bool)
    """Whether it is paused, and starts no runs."""

    not_before = _Field("NotBefore", _day_or_time)
    """Its start, as it was set: a `date` in `time_zone`, or a `datetime`. None if it has none."""

    not_after = _Field("NotAfter", _day_or_time)
    """Its end, in the same form."""

    ended = _Field("Ended", bool)
    """Whether no time is left before its end."""

    passed_over = _time("PassedOver")
    """The time that an edit has left without a run, or None. `run_schedule` takes it as `make_up_for`."""

    next_at = _time("NextExecutionTimestamp")
    """When it is next due, also if it is paused. None if it has ended."""

    last_at = _time("LastExecutionTimestamp")
    """The scheduled time of its latest run; None if it has not had one."""

    last_outcome = _optional("LastOutcome", ScheduleOutcome)
    """How its last time went; None if that is unknown, and for a caller without the right `read`."""

    args = _texts("Args")
    """The arguments of its runs; empty if they have the job's."""

    parameters = _object("Parameters")
    """The parameters that it sets, as text. A value is None if the caller may not see it."""

    priority = _number("Priority")
    """The priority of its runs."""

    concurrency_key = _optional_text("ConcurrencyKey")
    """The key of its runs."""

    concurrency_policy = _text("ConcurrencyPolicy")
    """`Allow`, `Forbid` or `Replace`."""

    starting_deadline_seconds = _number("StartingDeadlineSeconds")
    """How late a run may still be queued."""

    source = _text("Source")
    """`Api` if it was added at runtime, else what declares it, such as `Configuration`."""

    version = _text("Version")
    """For `if_version`. It is empty in the list of a job's schedules."""

    owner = _optional_text("Owner")
    """The caller that added or last replaced it. Only administrators see it."""

    def __eq__(self, other: object) -> bool:
        """A schedule from a list equals the same one with its `version`."""
        return isinstance(other, JobSchedule) and {**self.raw, "Version": ""} == {**other.raw, "Version": ""}
