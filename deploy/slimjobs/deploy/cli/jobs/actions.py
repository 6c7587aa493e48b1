"""`slimjobs start`, `retry`, `cancel` and `delete`. The last three also take filters, and then ask before they act."""

from __future__ import annotations

import json
import re
import shlex
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final, Unpack

import click

from slimjobs.client import Client, RequestRefused, RetryCount, RunFilters
from slimjobs.client.results import SKIPPED_COUNTS
from slimjobs.deploy.cli.arguments.confirmation import confirm, counted, needs_yes
from slimjobs.deploy.cli.arguments.filters import (
    TIMES,
    HistoryFilter,
    RunOptions,
    period_options,
    run_filter,
    run_options,
)
from slimjobs.deploy.cli.arguments.options import RUN_ID, client_options, combine_options, run_argument
from slimjobs.deploy.cli.client import connect, print_warning
from slimjobs.deploy.cli.reports.likely_commands import suggesting_ids
from slimjobs.deploy.cli.reports.retry_missing import missing_work_note, retry_missing
from slimjobs.deploy.cli.reports.unknown_names import unknown_job_error, unknown_schedule_note
from slimjobs.deploy.cli.reports.unknown_outcome import advising_repetition
from slimjobs.deploy.cli.reports.waiting import report_new_run
from slimjobs.deploy.cli.sources.candidates import (
    ANY_SCHEDULE,
    CURRENT_RUN,
    DELAYED_RUN,
    GROUP,
    RUN_TO_RETRY,
    UNFINISHED_RUN,
)
from slimjobs.deploy.cli.sources.remote_history import RemoteHistory
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr

STOP_WAIT_SECONDS: Final = 600
STOP_POLL_SECONDS: Final = 0.5
ASSIGNMENT: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*=")
PAST_TENSE: Final = {"retry": "retried", "cancel": "cancelled", "delete": "deleted"}
EPILOG: Final = (
    "With filters, the command counts the runs and asks before it acts; an argument is then the name of a job, as for "
    "`history`. Cancelled runs count as failed. --since spares unfinished runs that were triggered before it. "
    f"{TIMES}"
)

_ON_PURPOSE: Final = "--include-retried adds them"
_LEFT_OUT: Final = {
    "SkippedRetried": ("run", f" with a retry, a make-up or a replacement; {_ON_PURPOSE}"),
    "SkippedCancelled": ("cancelled run", "; --reason Cancelled selects them"),
    "SkippedDone": ("run", f" whose work another run has done; {_ON_PURPOSE}"),
    "SkippedUnderWay": ("run", f" whose work is under way in another run; {_ON_PURPOSE}"),
    "SkippedOutdated": ("run", f" whose input a newer run has outdated; {_ON_PURPOSE}"),
    "SkippedDismissed": ("dismissed run", f"; {_ON_PURPOSE}"),
    "SkippedUnknown": ("run", " whose work may have run; check that, and then --include-unknown adds them"),
    "SkippedDuplicate": ("run", " whose work another retry does, or starts as its follow-up"),
}
"""For each count of a bulk retry: what it counts, and why those runs were left out."""

_suggesting_ids: Final = partial(suggesting_ids, group=GROUP, schedule=ANY_SCHEDULE)

_action_options: Final = combine_options(
    click.argument("run", required=False, metavar="[[NAME/]ID]"),
    click.option("--job", metavar="NAME", help="Only runs of this job."),
    click.option("--failed", is_flag=True, help="Only failed runs."),
    run_options,
    period_options,
    click.option("--dry-run", is_flag=True, help="Only count the runs that the filters select."),
    click.option("--yes", "-y", is_flag=True, help="Do not ask. Filters need this if stdin is not a terminal."),
    client_options,
)


@click.command(epilog=EPILOG)
@click.option("--wait", is_flag=True, help="Wait for the new run to end; exit 1 if it failed.")
@click.option("--logs", is_flag=True, help="Follow the new run's output until it ends.")
@click.option(
    "--key", help="Any text, such as an order number: repeating the command with the same key starts no further run."
)
@click.option("--include-retried", is_flag=True, help="Repeat work also if it is done, under way or outdated.")
@click.option("--skip-retried", is_flag=True, help="Leave such work alone. This is the default.")
@click.option("--missing", is_flag=True, help="Run the missing work of the job NAME again, or the part that matches.")
@click.option("--include-unknown", is_flag=True, help="Also repeat work that may have run, as before a restore.")
@_action_options
def retry(
    *,
    run: str | None,
    wait: bool,
    logs: bool,
    key: str | None,
    include_retried: bool,
    skip_retried: bool,
    missing: bool,
    include_unknown: bool,
    dry_run: bool,
    yes: bool,
    url: str,
    as_json: bool,
    **options: Unpack[RunOptions],
) -> None:
    """Run an ended run again, or all that match the filters.

    The new run has the same input and today's configuration. Also works for expired and deleted runs. It is refused
    while an automatic try waits or runs; `slimjobs start` skips the delay of that try. If the run is still
    stopping, as after `slimjobs cancel`, the command waits for its end.

    A failure is refused if its work is done, under way or outdated, or if it has a retry already. The command then
    exits with 1, and names the run that makes it so.

    Filters take only failures, unless you give --status or --day. They leave out such failures, dismissed ones,
    and all but one of the same work. So the command can be repeated until the work is done. They also leave out
    cancelled runs, unless you give --reason Cancelled.

    `retry JOB --day DATE` repeats a day's scheduled runs, also those that succeeded. Of a run and its retries, it
    takes only the newest.

    `retry --missing NAME` runs all that `slimjobs missing NAME` lists. It fills at most half of the queue, waits for
    room, and is safe to repeat. It leaves paused schedules alone, unless --schedule names one. It exits with 0 only
    if every item is done, under way, outdated or paused, and not if a filter seems mistyped.
    """
    if missing:
        if wait or logs or key is not None or include_retried:
            raise click.UsageError("--missing does not work with --wait, --logs, --key or --include-retried.")
        job, where = _job_with_missing_work(run, options)
        client = connect(url)
        _check_search(client, where, is_unasked=yes and not dry_run)
        retry_missing(client, job, where, include_unknown=include_unknown, dry_run=dry_run, yes=yes, as_json=as_json)
        return
    with _suggesting_ids(run=RUN_TO_RETRY):
        target = _target(run, options, dry_run)
    client = connect(url, generate_keys=True)
    if skip_retried and include_retried:
        raise click.UsageError("Give either --skip-retried or --include-retried.")
    if isinstance(target, HistoryFilter):
        if wait or logs:
            raise click.UsageError("--wait and --logs need one run, not filters.")
        retry_runs = partial(
            _retry_runs, client, key=key, include_retried=include_retried, include_unknown=include_unknown
        )
        _act_on_all(client, "retry", retry_runs, target, dry_run, yes, as_json)
    elif logs and as_json:
        raise click.UsageError("--logs and --json both write to stdout: use --wait --json, then `slimjobs logs`.")
    else:
        _wait_until_stopped(client, target)
        with advising_repetition(client), suggesting_ids(run=RUN_TO_RETRY):
            new = client.retry(target, key=key, skip_retried=not include_retried, include_unknown=include_unknown)
        report_new_run(client, new, wait=wait, logs=logs, as_json=as_json)


def _job_with_missing_work(argument: str | None, options: RunOptions) -> tuple[str, HistoryFilter]:
    where = run_filter(options if argument is None else {**options, "job": argument})
    if where.job is None or "/" in where.job or None not in (argument, options["job"]):
        raise click.UsageError("--missing needs the name of one job: slimjobs retry --missing NAME")
    return where.job, where


def _retry_runs(
    client: Client,
    *,
    key: str | None,
    include_retried: bool,
    include_unknown: bool,
    dry_run: bool = False,
    **filters: Unpack[RunFilters],
) -> int:
    """A repetition must not ask again: its question would move the end of the period, which the key refuses."""
    times = {name: filters.get(name) for name in ("since", "until", "active_at")}
    with advising_repetition(client, yes=True, **times):
        return client.retry_runs(
            key=key, include_retried=include_retried, include_unknown=include_unknown, dry_run=dry_run, **filters
        )


def _wait_until_stopped(client: Client, run: str) -> None:
    """Wait while the run is being stopped, unless it is stuck. The retry reports whatever is wrong after that."""
    with suppress(RequestRefused):
        for poll in range(int(STOP_WAIT_SECONDS / STOP_POLL_SECONDS)):
            kinds = {each.kind for each in client.get(run).why}
            if "Stopping" not in kinds or "Stuck" in kinds:
                return
            if not poll:
                print_stderr(f"waiting for {run} to stop")
            time.sleep(STOP_POLL_SECONDS)


@click.command(epilog=EPILOG)
@_action_options
@_suggesting_ids(run=UNFINISHED_RUN)
def cancel(
    *, run: str | None, dry_run: bool, yes: bool, url: str, as_json: bool, **options: Unpack[RunOptions]
) -> None:
    """Stop a run and keep its output, or all that match the filters.

    In JSON and filters, it is Failed with the reason Cancelled. It starts no follow-up and notifies nobody.
    """
    target, client = _target(run, options, dry_run), connect(url)
    if isinstance(target, HistoryFilter):
        _act_on_all(client, "cancel", client.cancel_runs, target, dry_run, yes, as_json)
    else:
        _report_stop(run or target, target, "cancelled", client.cancel(target), as_json)


@click.command(epilog=EPILOG)
@_action_options
@_suggesting_ids(run=CURRENT_RUN)
def delete(
    *, run: str | None, dry_run: bool, yes: bool, url: str, as_json: bool, **options: Unpack[RunOptions]
) -> None:
    """Delete a run, whatever its state, or all that match the filters.

    A queued run never starts; a running one is stopped. Its output is removed, except for the end that the history
    keeps (KeepFailedOutputBytes, KeepSucceededOutputBytes). `cancel` leaves all of it. For a run that has expired, use
    `logs --delete`.
    """
    target, client = _target(run, options, dry_run), connect(url)
    if isinstance(target, HistoryFilter):
        _act_on_all(client, "delete", client.delete_runs, target, dry_run, yes, as_json)
    else:
        _report_stop(run or target, target, "deleted", client.delete(target), as_json)


@click.command()
@click.argument("run", metavar="[NAME/]ID")
@client_options
@suggesting_ids(run=DELAYED_RUN)
def start(*, run: str, url: str, as_json: bool) -> None:
    """Start a delayed run now: one with --at or --in, or the next try of a requeued one.

    It still waits if its job is paused or at its limit, or if a dependency is not ready.
    """
    target = run_argument(run)
    connect(url).start(target)
    click.echo(json.dumps({"Id": target.rpartition("/")[2]}) if as_json else f"{run} is due")


def _target(argument: str | None, options: RunOptions, dry_run: bool) -> str | HistoryFilter:
    """One run as `ID` or `NAME/ID`, or the filters."""
    is_one_run = argument is not None and ("/" in argument or RUN_ID.fullmatch(argument) is not None)
    is_job = argument is not None and not is_one_run and options["job"] is None
    where = run_filter({**options, "job": argument} if is_job else options)
    if where == HistoryFilter(job=argument if is_job else None):
        if argument is None:
            raise click.UsageError("Give a run as NAME/ID, or at least one filter, such as --job NAME.")
        if dry_run and is_one_run:
            raise click.UsageError("--dry-run needs filters, not one run.")
        if dry_run and argument:
            raise click.UsageError(f"--dry-run needs filters, such as --job {shlex.quote(argument)} for all its runs.")
        return run_argument(argument)
    if is_one_run and options["parameters"]:
        raise click.UsageError(
            "--param selects runs and changes no value, so it does not work with one run. "
            "For a run with other values, use `slimjobs run --param`."
        )
    if argument is not None and not is_job:
        raise click.UsageError("Give either one run or filters; --job names a job that looks like an id.")
    return where


def _report_stop(name: str, run: str, outcome: str, is_certain: bool, as_json: bool) -> None:
    if as_json:
        click.echo(json.dumps({"Id": run.rpartition("/")[2], "Certain": is_certain}))
    elif is_certain:
        click.echo(f"{name} is {outcome}")
    else:
        print_stderr(f"{name} will be {outcome}; it is not confirmed yet that it has stopped")


def _act_on_all(
    client: Client, verb: str, act: Callable[..., int], where: HistoryFilter, dry_run: bool, yes: bool, as_json: bool
) -> None:
    """Apply the client's bulk method `act` to the matching runs, and print their number. Asks first if needed."""
    _check_search(client, where, is_unasked=yes and not dry_run)
    filters = where.for_client()
    try:
        count = act(dry_run=dry_run, **filters) if yes or dry_run else _confirm_and_act(client, verb, act, where)
    except RequestRefused as refused:
        if done := refused.problem.get("Count"):
            print_stderr(f"slimjobs: {counted(done)} {PAST_TENSE[verb]} before this error; repeat it for the others")
        raise
    if not count:
        _check_names(client, where)
    if as_json:
        click.echo(json.dumps(_count_json(count)))
    else:
        click.echo(f"{counted(count)} {'would be ' if dry_run else ''}{PAST_TENSE[verb]}{_with_items(count)}")
        _report_skipped(client, count, where)


def _check_search(client: Client, where: HistoryFilter, *, is_unasked: bool) -> None:
    RemoteHistory(client).check_search(where)
    if where.text is not None and ASSIGNMENT.match(where.text):
        risk = (
            f"--search also selects longer values and names that contain {where.text!r}; "
            "--param NAME=VALUE selects exactly one value"
        )
        if is_unasked:
            raise click.UsageError(f"{risk}. To take all that match, leave out --yes, and confirm their number.")
        print_warning(f"warning: {risk}")


def _check_names(client: Client, where: HistoryFilter) -> None:
    """For filters that have matched nothing."""
    history = RemoteHistory(client)
    if error := unknown_job_error(history, where):
        raise CommandError(ExitCode.FAILED, error)
    if note := unknown_schedule_note(history, where):
        print_warning(note)


def _with_items(count: int) -> str:
    """A group counts as one run, but may repeat thousands."""
    items = count.items if isinstance(count, RetryCount) else 0
    return f", with {counted(items, 'failed or cancelled item')} of groups" if items else ""


def _count_json(count: int) -> dict[str, int]:
    if not isinstance(count, RetryCount):
        return {"Count": count}
    always = {"Count": count, "SkippedRetried": 0, "SkippedCancelled": 0}
    if count.items:
        always["Items"] = count.items
    return always | {key: getattr(count, name) for key, name in SKIPPED_COUNTS.items() if getattr(count, name)}


def _report_skipped(client: Client, count: int, where: HistoryFilter) -> None:
    if not isinstance(count, RetryCount):
        return
    counts = _count_json(count)
    parts = counts.keys() - {"Count", "Items", "SkippedRetried", "SkippedCancelled"}
    counts["SkippedRetried"] -= sum(counts[key] for key in parts)
    for key, (noun, reason) in _LEFT_OUT.items():
        if counts.get(key):
            print_stderr(f"slimjobs: left out {counted(counts[key], noun)}{reason}")
    if not any(counts.values()):
        rule = "" if where.statuses or where.day else "; without --status or --day, they take only failures"
        print_stderr(f"slimjobs: no ended run matches the filters{rule}")
        if note := missing_work_note(client, where.job):
            print_warning(note)


def _confirm_and_act(client: Client, verb: str, act: Callable[..., int], where: HistoryFilter) -> int:
    filters = _without_later_runs(client, where)
    count = act(dry_run=True, **(filters or where.for_client()))
    if not sys.stdin.isatty():
        if not count:
            _check_names(client, where)
        _report_skipped(client, count, where)
        raise needs_yes(f"{counted(count)} would be {PAST_TENSE[verb]}{_with_items(count)}")
    if not count:
        return count  # with the numbers of the runs that were left out
    if filters is None:
        return 0
    confirm(f"{verb.capitalize()} {counted(count)}{_with_items(count)}?")
    return act(**filters)


# The bound comes from the service, whose clock may differ from this machine's.
def _without_later_runs(client: Client, where: HistoryFilter) -> RunFilters | None:
    """The filters, narrowed to the runs that have been triggered by now; None if there is no such run."""
    newest = next(client.runs(limit=1, on_gap=lambda *_: None, **where.for_client()), None)
    if newest is None:
        return None
    until = max(newest.raw["InQueueTimestamp"], where.since or 0) + 1
    return where._replace(until=min(until, where.until or until)).for_client()
