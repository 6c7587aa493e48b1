"""`slimjobs dismiss`: ends the faults about work that nobody will do, and marks notices as intended."""

from __future__ import annotations

import json
import re
from typing import Final

import click

from slimjobs.client import Client, Dismissal, NotFound
from slimjobs.deploy.cli.arguments import options
from slimjobs.deploy.cli.arguments.confirmation import counted
from slimjobs.deploy.cli.client import connect
from slimjobs.deploy.cli.printing.tables import print_line, with_local_times
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr, printable

_ITEM_ID: Final = re.compile(rf"{options.RUN_ID.pattern}(-[1-9][0-9]*)?")


@click.command()
@click.argument("target", metavar="JOB[/ID]")
@click.option("--notices", is_flag=True, help="Mark a permanent worker and old pauses as intended; give up no work.")
@click.option("--reason", help="Why, such as a ticket's number; shown in `changes` and by `show`.")
@options.client_options
def dismiss(target: str, notices: bool, reason: str | None, url: str, as_json: bool) -> None:
    """Dismiss a job's failures, missing times and day-old notices.

    This gives up all the work that `slimjobs missing JOB` lists. Later failures are listed again.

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
    job = job.lower()
    client = connect(url)
    if slash:
        kind, dismissal = _dismiss_one(client, job, name, reason)
        row = {"Name": job, kind: name, "DroppedTimes": dismissal.dropped_times}
    else:
        kind = "Job"
        dismissal = client.dismiss_notices(job, reason=reason) if notices else _dismiss_job(client, target, reason)
        row = {"Name": job}
    if as_json:
        click.echo(json.dumps(row))
    elif notices:
        print_line(f"the notices of {job} are dismissed" if dismissal else f"{job} has no day-old notice to dismiss")
    elif kind == "Item":
        print_line(f"the missing work {job}/{name} is dismissed")
    elif kind == "Run":
        print_line(f"the failure of {job}/{name} is dismissed")
    else:
        print_line(f"the missing work of {job}{slash}{name} is dismissed")
    for notice in dismissal:
        print_stderr(printable(f"slimjobs: marked as intended: {with_local_times(notice.text)}"))
    if dismissal.dropped_times:
        dropped = counted(dismissal.dropped_times, "waiting time")
        print_stderr(f"slimjobs: dropped {dropped}, which slimjobs will not make up")


def _dismiss_job(client: Client, job: str, reason: str | None) -> Dismissal:
    try:
        return client.dismiss(job, reason=reason)
    except NotFound as missing:
        if not options.RUN_ID.fullmatch(job):
            raise
        raise CommandError(ExitCode.FAILED, str(missing), f"for a run or a schedule, write JOB/{job}") from None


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
