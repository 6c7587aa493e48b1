"""Checks the form of commands about runs and schedules that arrive from another node.

The HTTP layer has checked them too, but without TLS anybody can connect to the peer port. Each `validate_` function
returns what is wrong, or an empty string. None reads the state: what depends on it is up to the decision.
"""

from __future__ import annotations

import re
from typing import Final

from slimjobs.core.configuration.cron import CronError, is_time_zone, parse_cron
from slimjobs.core.configuration.cron.bounds import bound_complaint
from slimjobs.core.configuration.cron.instants import LAST_SECOND
from slimjobs.core.configuration.fields.job_fields import concurrency_key_error
from slimjobs.core.configuration.names import dependency_name_error
from slimjobs.core.configuration.quantities import QuantityError, parse_quantity
from slimjobs.core.decide import commands
from slimjobs.eventlog.events.aliases import id_of_alias, is_alias
from slimjobs.eventlog.events.definitions import Overrides, Resources
from slimjobs.eventlog.events.names import is_job_name
from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunId
from slimjobs.eventlog.events.schedules import Plan, ScheduleId

_NO_OVERRIDES: Final = Overrides()
_DATE: Final = r"[0-9]{4}-[0-9]{2}-[0-9]{2}"


def validate_trigger(command: commands.Trigger) -> str:
    runs = command.runs
    # A bulk retry that matches nothing has no runs, but still records its idempotency key.
    if not runs and not command.problems and command.key is None:
        return "a trigger without runs"
    for each in runs:
        if not are_valid_ids(each.job, each.run) or (each.retry_of is not None and len(each.retry_of) != RUN_ID_BYTES):
            return "a trigger with an invalid job name or run id"
        if each.scheduled_at is not None and not 0 <= each.scheduled_at <= 1000 * LAST_SECOND:
            return "a trigger with an invalid instant"
        if each.due_time is not None and not 0 <= each.due_time.moved_ms <= each.due_time.at <= 1000 * LAST_SECOND:
            return "a trigger with an invalid due time"
        if each.scheduled_date and not re.fullmatch(_DATE, each.scheduled_date):
            return "a trigger with an invalid date"
        if each.overrides != _NO_OVERRIDES and (error := validate_overrides(each.overrides, bool(command.problems))):
            return error
        if each.items and (error := _validate_items(each.items, bool(command.problems))):
            return error
        if (
            each.path
            and not command.problems
            and (error := validate_text(each.path, "path", commands.MAX_PATH_CHARACTERS))
        ):
            return error
    if len(runs) > 1 and len({each.run for each in runs}) < len(runs):
        return "a trigger with a duplicate run id"
    if len(command.first_runs) % RUN_ID_BYTES:
        return "a trigger with an invalid id of a first run"
    return _validate_key(command.key)


def validate_retry_missing(command: commands.RetryMissing) -> str:
    new_runs = {each.request.run for each in command.items}
    items = {each.item for each in command.items}
    if not (is_job_name(command.job) and len(new_runs) == len(items) == len(command.items) <= commands.MAX_REPETITIONS):
        return "a retry with an invalid job name, or with duplicate or too many items"
    return next(filter(None, map(validate_trigger, map(command.trigger_for, command.items))), "")


def validate_run_action(command: commands.CancelRun | commands.StartRun) -> str:
    return "" if len(command.run) == RUN_ID_BYTES else "a request with an invalid run id"


def _validate_items(items: tuple[commands.ItemRequest, ...], refused: bool) -> str:
    for each in items:
        if (each.job and not is_job_name(each.job)) or (
            each.retry_of is not None and len(each.retry_of) != RUN_ID_BYTES
        ):
            return "an item with an invalid job name or run id"
        if error := validate_overrides(each.overrides, refused):
            return error
    return ""


def validate_ending(command: commands.EndRuns) -> str:
    is_valid = len(command.runs) <= commands.MAX_RUNS_TO_END and all(len(run) == RUN_ID_BYTES for run in command.runs)
    return "" if is_valid else "a request with too many runs or an invalid run id"


def validate_add_schedule(command: commands.AddSchedule) -> str:
    return (
        validate_schedule_id(command.job, command.schedule)
        or _validate_key(command.key)
        or validate_plan(command.plan)
        or validate_overrides(command.plan.overrides, refused=bool(command.problems))
    )


def validate_set_schedule(command: commands.SetSchedule) -> str:
    return (
        validate_schedule_id(command.job, command.schedule)
        or validate_alias(command.job, command.schedule, command.alias)
        or validate_plan(command.plan)
        or validate_overrides(command.plan.overrides, refused=bool(command.problems))
    )


def validate_edit_schedule(command: commands.EditSchedule) -> str:
    return (
        validate_schedule_id(command.job, command.schedule)
        or validate_plan(command.patch.values)
        or validate_overrides(command.patch.values.overrides, refused=False)
    )


def validate_alias(job: str, schedule: bytes, alias: str) -> str:
    if alias and not (is_alias(alias) and id_of_alias(job, alias) == schedule):
        return "a schedule whose alias does not fit its id"
    return ""


def validate_schedule_run(command: commands.RunSchedule) -> str:
    if error := validate_schedule_id(command.job, command.schedule) or validate_run_id(command.job, command.run):
        return error
    if command.instead_of is not None and (error := validate_run_id(command.job, command.instead_of)):
        return error
    if not all(are_valid_ids(job, command.run) for job in command.jobs or ()):
        return "a request with an invalid job name"
    if command.recurrence is not None and (error := validate_plan(Plan(*command.recurrence))):
        return error
    return "a request with an invalid instant" if (command.instant or 0) < 0 else _validate_key(command.key)


def validate_run_id(job: str, run: RunId) -> str:
    return "" if are_valid_ids(job, run) else "a request with an invalid job name or run id"


def validate_schedule_id(job: str, schedule: ScheduleId) -> str:
    return "" if are_valid_ids(job, schedule) else "a request with an invalid job name or schedule id"


def validate_plan(plan: Plan) -> str:
    try:
        parse_cron(plan.expression)
    except CronError as error:
        return f"a schedule with an invalid expression: {error}"
    if any(bound is not None and bound_complaint(bound) for bound in (plan.not_before, plan.not_after)):
        return "a schedule with an invalid start or end"
    return "" if is_time_zone(plan.time_zone) else "a schedule with an unknown time zone"


def _validate_key(key: commands.IdempotencyKey | None) -> str:
    if key is not None and not (len(key.skipped) in (0, 2, 8) and all(0 <= n < 1 << 32 for n in key.skipped)):
        return "an idempotency key with invalid counts"
    well_formed = key is None or len(key.key) == len(key.body) == commands.DIGEST_BYTES
    return "" if well_formed else "an idempotency key of the wrong length"


# A request with validation errors will be refused, so its names and texts are forwarded unchecked.
def validate_overrides(overrides: Overrides, refused: bool) -> str:
    resources = overrides.resources
    if resources is not None and (error := _validate_resources(resources)):
        return error
    if refused:
        return ""
    if (overrides.not_before or 0) < 0:
        return "a run with an invalid instant"
    if overrides.concurrency_key is not None and concurrency_key_error(overrides.concurrency_key):
        return "a run with an invalid concurrency key"
    if overrides.parameters and any(each.value is None or "\0" in each.value for each in overrides.parameters):
        return "a run with an invalid parameter"
    if overrides.depends_on and any(map(dependency_name_error, overrides.depends_on)):
        return "a run with an invalid dependency name"
    names = () if resources is None else (*resources.requests, *resources.limits)
    texts = "".join((overrides.image or "", *(overrides.args or ()), *names))
    return "a run with a NUL character" if "\0" in texts else ""


def _validate_resources(resources: Resources) -> str:
    try:
        amounts = [*map(parse_quantity, (*resources.requests.values(), *resources.limits.values()))]
    except QuantityError as error:
        return f"a run with invalid resources: {error}"
    return "a run with a negative resource quantity" if any(amount.nanos < 0 for amount in amounts) else ""


def validate_text(text: str, label: str, max_length: int) -> str:
    return f"a {label} of {len(text)} characters" if len(text) > max_length or "\0" in text else ""


def are_valid_ids(job: str, run_or_schedule: bytes) -> bool:
    return len(run_or_schedule) == RUN_ID_BYTES and is_job_name(job)
