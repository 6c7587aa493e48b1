"""Events of the messages to webhooks with `Faults`.

Many faults depend on a clock or on one node, so no fold can find them. The leader compares them with those that it has
reported, and records the difference together with the messages about it. No text in these events contains a job's
arguments or variables.
"""

from __future__ import annotations

import enum
from typing import Final

import msgspec

from slimjobs.eventlog.events.declaration import event, event_part
from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.runs import RunId, parse_run_id
from slimjobs.eventlog.events.schedules import ScheduleId

FAULTS_LEVEL: Final = 6
OUTCOMES_LEVEL: Final = 7
"""From this event level on, messages have notices and local times, and tell whether a fault's work was done."""
GROWTH_LEVEL: Final = 8
"""From this event level on, the state knows how many failures the messages about a job have counted."""
TEAMS_LEVEL: Final = 12
"""From this event level on, the state knows when each fault began, and which webhooks have heard of it."""


def failure_key(job: str) -> str:
    """The key of the fault that a job's missing work causes."""
    return f"RunFailed/{job}"


def key_under_default(job: str) -> str:
    """The key of a team's fault for the failed runs that `Default` has run under this name."""
    return f"{failure_key(job)}/default"


class FaultOutcome(enum.StrEnum):
    """How a fault has ended. It is resolved if its work was done, or if its pause or condition is gone."""

    RESOLVED = "Resolved"
    CLOSED = "Closed"


@event_part(archive="job id started_at ended_at reason attempts attempt_reason exit_code requeues")
@added(FAULTS_LEVEL)
class FailedRun(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A run that has failed for good. Times are Unix ms."""

    job: str
    """The name under which it was triggered."""
    id: str
    """The run's id.

    It is stored as text because the message only quotes the run, and is not one of the run's events.
    """
    started_at: int
    ended_at: int
    reason: str
    attempts: int
    attempt_reason: str
    exit_code: int | None
    """The exit code of the run's last attempt. `attempt_reason` is about the same attempt."""
    requeues: int
    """How many tries failed before this run."""

    @property
    def run(self) -> RunId:
        run = parse_run_id(self.id)
        assert run is not None
        return run


@event_part(
    archive="key kind job text remedy page nodes failures failed_run outcome time_zone retry_command list_command "
    "schedule failing_schedules make_up_command dismiss_command further_schedules began_at late_count deadline "
    "expected_end failed_runs"
)
@added(FAULTS_LEVEL)
@added(OUTCOMES_LEVEL, "outcome", "time_zone", "retry_command", "list_command", optional=True)
@added(8, "schedule", "failing_schedules", optional=True)
@added(9, "make_up_command", optional=True)
@added(11, "dismiss_command", "further_schedules", optional=True)
@added(TEAMS_LEVEL, "began_at", optional=True)
@added(12, "late_count", "deadline", "expected_end", "failed_runs", optional=True)
class Fault(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """An entry of a message. `kind`, `job`, `text`, `remedy` and `nodes` are as in `GET /attention`."""

    key: str
    """Identifies the fault. The key stays the same until the fault ends."""
    kind: str
    job: str
    text: str
    remedy: str = ""
    page: str = ""
    """Its page in the dashboard, such as `dump/RUN`. Empty for the overview."""
    nodes: tuple[str, ...] = ()
    failures: int = 0
    """The job's failures that no earlier message has counted."""
    failed_run: FailedRun | None = None
    outcome: FaultOutcome | None = None
    """None while the fault is open."""
    time_zone: str = "UTC"
    """The zone in which people get the times in `text`."""
    retry_command: str = ""
    """Does the work of the failed runs again. Empty if `remedy` does that, or if it is not needed."""
    list_command: str = ""
    """Lists the `failures`."""
    schedule: ScheduleId | None = None
    """The schedule that it is about, if that has an alias. The fold looks the alias up, so no event repeats it."""
    failing_schedules: int = 0
    """How many of the job's schedules have a failure that is not settled."""
    make_up_command: str = ""
    """Repeats all the job's missing work. Empty unless several items need a run."""
    dismiss_command: str = ""
    """Gives up the missing work that the fault is about."""
    further_schedules: tuple[ScheduleId, ...] = ()
    """Like `schedule`, for a few more."""
    began_at: int | None = None
    """Tells this fault from earlier and later ones with the same key. None for a notice."""
    late_count: int = 0
    deadline: int | None = None
    """These two are as in `GET /attention`."""
    expected_end: int | None = None
    """For an early warning: when the work with `deadline` is expected to end."""
    failed_runs: tuple[str, ...] = ()
    """As in `GET /attention`, if the message is to have their `Shown` parameters. Ids are text, as in `FailedRun`."""


@event_part(archive="count listed")
@added(FAULTS_LEVEL)
class FaultList(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A shortened list of faults: `count` is their total number, and `listed` has the first ones."""

    count: int = 0
    listed: tuple[Fault, ...] = ()


@event_part(
    archive="key kind job text nodes schedule ended_at has_returned failing_schedules peak_failures peak_at seen_at "
    "began_at heard_by outcome deadline"
)
@added(FAULTS_LEVEL)
@added(GROWTH_LEVEL, "failing_schedules", "peak_failures", "peak_at")
@added(11, "seen_at", optional=True)
@added(TEAMS_LEVEL, "began_at", "heard_by", "outcome", optional=True)
@added(12, "deadline", optional=True)
class ReportedFault(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """What is remembered of a `Fault` until a day after its end, or an hour if it has no job."""

    key: str
    kind: str
    job: str
    text: str
    """The beginning of `Fault.text`, kept for the message that reports the fault's end."""
    nodes: tuple[str, ...] = ()
    """The nodes on which the fault was last seen. Empty for a fault that follows from the log."""
    schedule: ScheduleId | None = None
    """The schedule that the text is about."""
    ended_at: int | None = None
    has_returned: bool = False
    """Whether the fault came back while its end was remembered."""
    failing_schedules: int | None = None
    """The most missing scheduled work in the last day's messages. None: not recorded."""
    peak_failures: int = 0
    """The most failed triggered runs that a recent message has counted."""
    peak_at: int | None = None
    """When that message was written."""
    seen_at: int = 0
    """When the fault began or returned. Late work counts as done only if the job has succeeded since."""
    began_at: int | None = None
    """`Fault.began_at` in the messages about it. Unlike `seen_at`, it stays the same if the clock is reset."""
    heard_by: tuple[str, ...] | None = None
    """The webhooks that must still hear of its end. None: not recorded."""
    outcome: FaultOutcome | None = None
    """How it has ended, while `heard_by` has a webhook that had no room for that message."""
    deadline: int | None = None
    """The latest missed `DoneBy` that a message has reported."""

    @property
    def is_held_back(self) -> bool:
        """Whether it has come back, and no message has reported that yet."""
        return self.ended_at is not None and self.has_returned and bool(self.job)

    @property
    def awaits_end(self) -> bool:
        """Whether a later message has to report its end."""
        return self.ended_at is None or self.is_held_back


@event_part(archive="key job id schedule scheduled_at")
@added(OUTCOMES_LEVEL)
class AffectedWork(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The run or the scheduled time that a fault is about. An overdue job has neither."""

    key: str
    job: str
    id: str = ""
    """The run's id, as text for the same reason as `FailedRun.id`."""
    schedule: ScheduleId | None = None
    scheduled_at: int | None = None


@event(
    "FaultsChanged", archive="webhooks changed forgotten others counted reminded_at noticed affected early_at warned"
)
@added(FAULTS_LEVEL)
@added(OUTCOMES_LEVEL, "noticed", "affected")
@added(TEAMS_LEVEL, "early_at", "warned", optional=True)
class FaultsChanged(msgspec.Struct, frozen=True, array_like=True, tag=125, gc=False):
    """Updates the list of reported faults. The messages about the change are in the same record."""

    webhooks: tuple[str, ...]
    changed: tuple[ReportedFault, ...] = ()
    forgotten: tuple[str, ...] = ()
    """The keys of the faults to remove from the list."""
    others: tuple[tuple[str, int], ...] = ()
    """For each kind, the number of faults that are not remembered one by one."""
    counted: tuple[str, ...] = ()
    """The jobs whose count of unreported failures is reset to zero."""
    reminded_at: int = 0
    """When the last message was recorded that left nothing out. The daily message is due 24 hours later."""
    noticed: tuple[str, ...] = ()
    """The keys of the notices in that message."""
    affected: tuple[AffectedWork, ...] = ()
    """Further work that must be done before its fault is resolved."""
    early_at: int = 0
    """When only some webhooks last got the daily message, because they had news."""
    warned: tuple[tuple[str, int], ...] = ()
    """The jobs for which this record has an early warning, each with the latest deadline that it covers."""


@event("FaultMessageQueued", archive="webhooks written_at began ended ongoing output_lines follows_loss notices")
@added(FAULTS_LEVEL)
@added(OUTCOMES_LEVEL, "notices")
class FaultMessageQueued(msgspec.Struct, frozen=True, array_like=True, tag=126, gc=False):
    """Each of these webhooks gets a notification with this content."""

    webhooks: tuple[str, ...]
    written_at: int
    """When the message was written, by the leader's clock.

    The record's time cannot be used, because it stands still while the log's time is ahead of that clock.
    """
    began: FaultList
    ended: FaultList
    ongoing: FaultList
    """The faults that continue.

    They are listed only in a reminder, or for a webhook that is new or has missed a message.
    """
    output_lines: int = 0
    follows_loss: bool = False
    """An earlier message was given up."""
    notices: FaultList = FaultList()
    """New outages and early warnings, and in the daily message what has lasted a day and may be intended."""

    @property
    def faults(self) -> tuple[Fault, ...]:
        """The listed ones, without the notices."""
        return *self.began.listed, *self.ended.listed, *self.ongoing.listed

    @property
    def failed_runs(self) -> list[FailedRun]:
        return [each.failed_run for each in self.faults if each.failed_run is not None]


FaultEvent = FaultsChanged | FaultMessageQueued
