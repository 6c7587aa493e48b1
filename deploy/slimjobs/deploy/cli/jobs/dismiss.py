"""`slimjobs dismiss`: ends the faults about work that nobody will do, and marks notices as intended."""

from __future__ import annotations

import json
import re
import sys
from typing import Final, NamedTuple

import click

from slimjobs.client import Changed, Client, Conflict, Dismissal, NotFound, ServerTooOld
from slimjobs.client.transport import with_query
from slimjobs.deploy.cli.arguments import options
from slimjobs.deploy.cli.arguments.confirmation import confirm, counted
from slimjobs.deploy.cli.client import connect
from slimjobs.deploy.cli.printing.tables import print_line, with_local_times
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr, printable

_ITEM_ID: Final = re.compile(rf"{options.RUN_ID.pattern}(-[1-9][0-9]*)?")


@click.command()
@click.argument("target", metavar="JOB[/ID]")
@click.option("--notices", is_flag=True, help="Mark a permanent worker and old pauses as intended; give up no work.")
@click.option("--reason", help="Why, such as a ticket's number; shown in `changes` and by `show`.")
@click.option("--dry-run", is_flag=True, help="With JOB alone: only count the items.")
@click.option("--yes", "-y", is_flag=True, help="Do not ask for confirmation.")
@options.client_options
def dismiss(target: str, notices: bool, reason: str | None, dry_run: bool, yes: bool, url: str, as_json: bool) -> None:
    """Dismiss a job's failures, missing times and day-old notices.

    This gives up all the work that `slimjobs missing JOB` lists. Later failures are listed again. On a terminal it
    asks first, and leaves what fails while it waits for the answer.

    JOB/ID gives up one item of that list, or the item of a failed run. JOB/SCHEDULE, with an id or alias, gives up the
    items of that schedule. The queued retries and make-ups of the dismissed items are cancelled.

    With JOB alone, alerts also stop sending its notices that are a day old: a paused schedule, and a pause or
    limit with an end. Each is printed. That lasts until the pause ends.

    --notices marks these too, and gives up no work. It also marks a run that is a day late as a permanent worker, which
    ends its fault until the job succeeds.

    No running run is stopped. A run that hangs stays listed until it ends, but JOB gives up the deadlines of DoneBy
    that have passed. A job without a success within ExpectSuccessSeconds stays listed until it succeeds.
    """
    job, slash, name = target.partition("/")
    if slash and (not job or not name or "/" in name):  # with an unset variable, JOB/ must not dismiss the job
        raise CommandError(ExitCode.USAGE, printable(f"'{target}' is not JOB, JOB/SCHEDULE or JOB/RUN"))
    if slash and notices:
        raise CommandError(ExitCode.USAGE, "--notices takes a JOB, without an ID")
    if dry_run and (slash or notices):
        raise CommandError(ExitCode.USAGE, "--dry-run takes a JOB, without an ID or --notices")
    job = job.lower()
    client = connect(url)
    if dry_run:
        count = _read_list(client, job).total
        if as_json:
            click.echo(json.dumps({"Name": job, "Count": count}))
        else:
            print_line(f"{counted(count, 'item')} of {job} would be given up")
        return
    if slash:
        kind, dismissal = _dismiss_one(client, job, name, reason)
        row = {"Name": job, kind: name, "DroppedTimes": dismissal.dropped_times}
    elif notices:
        kind = "Job"
        dismissal = client.dismiss_notices(job, reason=reason)
        row = {"Name": job}
    else:
        kind = "Job"
        dismissal = _dismiss_job(client, target, reason, asks=sys.stdin is not None and sys.stdin.isatty() and not yes)
        row = {"Name": job, "Count": dismissal.given_up}
    if as_json:
        click.echo(json.dumps(row))
    elif notices:
        print_line(f"the notices of {job} are dismissed" if dismissal else f"{job} has no day-old notice to dismiss")
    elif kind == "Item":
        print_line(f"the missing work {job}/{name} is dismissed")
    elif kind == "Run":
        print_line(f"the failure of {job}/{name} is dismissed")
    elif kind == "Schedule":
        print_line(f"the missing work of {job}/{name} is dismissed")
    else:
        print_line(f"the missing work of {job} is dismissed: {counted(dismissal.given_up or 0, 'item')}")
    if dismissal.left:
        print_stderr(f"slimjobs: still listed: {counted(dismissal.left, 'item')}; see `slimjobs missing {job}`")
    for notice in dismissal:
        print_stderr(printable(f"slimjobs: marked as intended: {with_local_times(notice.text)}"))
    if dismissal.dropped_times:
        dropped = counted(dismissal.dropped_times, "waiting time")
        print_stderr(f"slimjobs: dropped {dropped}, which slimjobs will not make up")


class _List(NamedTuple):
    total: int
    version: str | None
    """None if the service is too old to check it."""


def _read_list(client: Client, job: str) -> _List:
    query = {"job": job.lower(), "limit": 1}
    try:
        page = client.request("GET", with_query("/missing", {**query, "withVersion": "true"})).body
    except ServerTooOld:
        page = client.request("GET", with_query("/missing", query)).body
    return _List(page["Total"] + page["Paused"], page.get("Version"))


def _dismiss_job(client: Client, job: str, reason: str | None, *, asks: bool) -> Dismissal:
    try:
        listed = _read_list(client, job)
    except NotFound:  # the name has no list. It may still have a failure under Default, so the service decides
        listed = _List(0, None)
    if asks and (listed.total or listed.version is not None):
        return _ask_and_dismiss(client, job, reason, listed)
    try:
        dismissal = client.dismiss(job, reason=reason)
    except NotFound as missing:
        if not options.RUN_ID.fullmatch(job):
            raise
        raise CommandError(ExitCode.FAILED, str(missing), f"for a run or a schedule, write JOB/{job}") from None
    dismissal.given_up = listed.total
    return dismissal


def _ask_and_dismiss(client: Client, job: str, reason: str | None, listed: _List) -> Dismissal:
    while listed.version is not None:
        if listed.total:
            confirm(f"Give up {counted(listed.total, 'item')} of {job}?")
        try:
            return client.dismiss(job, reason=reason, if_version=listed.version)
        except Changed:
            print_stderr("slimjobs: the list has changed; nothing was dismissed")
            listed = _read_list(client, job)
        except ServerTooOld, Conflict:  # the cluster's event level is too low
            break
    print_stderr("slimjobs: until all nodes are upgraded, this also gives up what fails before you answer")
    confirm(f"Give up all missing work of {job}, now {counted(listed.total, 'item')}?")
    dismissal = client.dismiss(job, reason=reason)
    dismissal.given_up = listed.total
    return dismissal


def _dismiss_one(client: Client, job: str, name: str, reason: str | None) -> tuple[str, Dismissal]:
    """Returns whether the name was that of a `Schedule`, a `Run` or another `Item`. Their ids have the same form."""
    try:
        return "Schedule", client.dismiss_schedule(job, name, reason=reason)
    except NotFound:
        if not _ITEM_ID.fullmatch(name):
            raise
    try:
        if options.RUN_ID.fullmatch(name):
            return "Run", client.dismiss_run(f"{job}/{name}", reason=reason)
    except NotFound:
        pass  # the list may still have it
    try:
        return "Item", client.dismiss_item(job, name, reason=reason)
    except NotFound as missing:
        raise CommandError(ExitCode.FAILED, printable(f"'{job}' has no schedule or run {name}: {missing}")) from None
