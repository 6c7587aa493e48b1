"""`slimjobs schedule run --from --to`: asks, makes up for each instant, and reports."""

from __future__ import annotations

import json
import sys
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from datetime import date, datetime, tzinfo

from slimjobs.client import ClientError
from slimjobs.core.work.make_up import PlannedInstant
from slimjobs.core.work.pieces import PieceOutcome
from slimjobs.deploy.cli.arguments.confirmation import confirm, counted, needs_yes
from slimjobs.deploy.cli.client import Row
from slimjobs.deploy.cli.jobs.schedule.make_up_requests import MakeUpOutcome, RemoteSchedule
from slimjobs.deploy.cli.printing.tables import local_time
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import discard_output, print_stderr, printable


def make_up_period(
    schedule: RemoteSchedule, first: date, last: date, *, dry_run: bool, yes: bool, as_json: bool
) -> None:
    """Queue a run for each instant of these days that needs one, and print the outcome of each.

    Raises `CommandError` with 1 at the end if an instant is unknown or was refused.
    """
    plan = schedule.plan(schedule.past_instants(first, last))
    needed = sum(each.needs_run for each in plan)
    states = Counter(each.state for each in plan)
    print_stderr(f"slimjobs: {summary(states) if plan else 'the period has no scheduled time in the past'}")
    for warning in _warnings(schedule, plan) if needed else ():
        print_stderr(f"slimjobs: {warning}")
    if not (dry_run or yes):
        confirm_runs(needed)
    queued = refused = 0
    for planned in plan:
        try:
            outcome = schedule.make_up(planned) if planned.needs_run and not dry_run else None
        except ClientError:
            if queued:
                print_stderr(f"slimjobs: {counted(queued)} queued before this error; repeat the command for the others")
            raise
        if outcome is not None:
            queued += outcome.new_run is not None
            refused += outcome.error is not None
        if as_json:
            print_line(json.dumps(instant_json(planned, outcome or MakeUpOutcome())))
        elif not _is_own_success(schedule, planned):
            print_line(printable("  ".join(_words(schedule, planned, outcome))))
    print_stderr(f"slimjobs: {counted(needed)} would be queued" if dry_run else f"slimjobs: {counted(queued)} queued")
    if problems := list(_problems(schedule, plan, refused)):
        raise CommandError(ExitCode.FAILED, *problems)


def confirm_runs(needed: int) -> None:
    """Ask before this many runs are queued. Raises `CommandError` without a terminal or a yes."""
    if not sys.stdin.isatty():
        raise needs_yes(f"{counted(needed)} would be queued")
    if needed:
        confirm(f"Queue {counted(needed)}?")


def print_line(line: str) -> None:
    """Print a line, even if the reader of stdout has left, as `head` does. That must not end the work halfway."""
    try:
        sys.stdout.write(f"{line}\n")
        sys.stdout.flush()
    except BrokenPipeError:
        discard_output()


def summary(counts: Counter[PieceOutcome]) -> str:
    states = ", ".join(f"{counts[state]:,} {state.lower()}" for state in PieceOutcome if counts[state])
    return f"{counted(counts.total(), 'scheduled time')}: {states}"


def policy_warning(policies: Collection[str]) -> Iterator[str]:
    if ignored := sorted(set(policies) - {"Allow"}):
        yield f"these runs ignore ConcurrencyPolicy {' and '.join(ignored)}; NumberParallelJob still limits them"


# Instants before a restore get a warning, but are still made up for. Users make up for an outage, and only they know
# when it began.
def restore_warning(plan: Iterable[PlannedInstant], restored_at: int) -> Iterator[str]:
    if earlier := sum(each.needs_run and each.instant <= restored_at for each in plan):
        yield (
            f"a backup was restored at {local_time(restored_at, dated=True)}, "
            f"so {counted(earlier, 'time')} may have run in the former cluster"
        )


def _warnings(schedule: RemoteSchedule, plan: Sequence[PlannedInstant]) -> Iterator[str]:
    yield from policy_warning([schedule.row.get("ConcurrencyPolicy", "Allow")])
    yield from restore_warning(plan, schedule.last_restore())
    added_at = schedule.job_added_at()
    if earlier := sum(each.state is PieceOutcome.MISSED and each.instant < added_at for each in plan):
        yield (
            f"the job '{schedule.job}' was added at {local_time(added_at, dated=True)}, "
            f"so {counted(earlier, 'time')} before that may have run under another name"
        )


def _is_own_success(schedule: RemoteSchedule, planned: PlannedInstant) -> bool:
    return planned.state is PieceOutcome.SUCCEEDED and planned.run is not None and planned.run.schedule == schedule.id


def _words(schedule: RemoteSchedule, planned: PlannedInstant, outcome: MakeUpOutcome | None) -> Iterator[str]:
    """The columns of an instant's line."""
    yield time_text(planned.instant, schedule.zone)
    yield planned.state.lower()
    if outcome is None:
        if planned.run is not None:
            yield f"{schedule.job}/{planned.run.id}"
            if planned.run.schedule != schedule.id:
                yield "(of a schedule that was edited or removed)"
    else:
        yield outcome_text(schedule.job, planned, outcome)


def time_text(instant: int, zone: tzinfo) -> str:
    """An instant in a form that `--for` accepts."""
    return datetime.fromtimestamp(instant / 1000, zone).isoformat(timespec="minutes")


def outcome_text(job: str, planned: PlannedInstant, outcome: MakeUpOutcome) -> str:
    if outcome.new_run is not None:
        return f"{'queued' if planned.run is None else 'retried'} as {job}/{outcome.new_run}"
    return "left to another request's run" if outcome.error is None else f"refused: {outcome.error}"


def instant_json(planned: PlannedInstant, outcome: MakeUpOutcome) -> Row:
    return {
        "ScheduledTimestamp": planned.instant,
        "State": planned.state,
        "Id": None if planned.run is None else planned.run.id,
        "QueuedAs": outcome.new_run,
        "Error": outcome.error,
    }


def _problems(schedule: RemoteSchedule, plan: Sequence[PlannedInstant], refused: int) -> Iterator[str]:
    if moved := sum(each.has_moved for each in plan):
        yield (
            f"left out {counted(moved, 'time')} that may have run already: a schedule that was edited or removed "
            "has a run at a nearby time; to run one anyway, use --for"
        )
    runs = [each.run for each in plan if each.state is PieceOutcome.UNKNOWN and not each.has_moved]
    if without_outcome := sum(run is not None for run in runs):
        yield f"left out {counted(without_outcome)} that may have succeeded; to repeat one anyway, use `slimjobs retry`"
    if unknown := runs.count(None):
        yield (
            f"left out {counted(unknown, 'time')} that may have run already: the history "
            f"{schedule.history.describe_extent()}; to run one anyway, use --for"
        )
    if refused:
        yield f"the service refused {counted(refused)}"
