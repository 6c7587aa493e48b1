"""`slimjobs dismiss`: ends the faults about work that nobody will do, and marks notices as intended."""

from __future__ import annotations

import json

import click

from slimjobs.deploy.cli.arguments import options
from slimjobs.deploy.cli.client import connect
from slimjobs.deploy.cli.printing.run_text import is_for_terminal
from slimjobs.deploy.cli.printing.tables import print_line, with_local_times
from slimjobs.deploy.streams import print_stderr, printable


@click.command()
@click.argument("job")
@click.option("--reason", help="Why, such as a ticket's number; shown in `changes` and by `show`.")
@options.client_options
def dismiss(job: str, reason: str | None, url: str, as_json: bool) -> None:
    """Dismiss a job's failures, missed times and day-old notices.

    `slimjobs status` stops listing the failures of JOB so far, and the times that its schedules owe. Later ones are
    listed again.

    Alerts stop sending the job's notices that are a day old: a run that may be a permanent worker, a paused schedule,
    and a pause or limit with an end. Each is printed. That lasts until the worker's job succeeds, or the pause ends.

    No run is stopped or changed. A run that hangs stays listed until it ends, and an overdue job until it succeeds.
    """
    intended = connect(url).dismiss(job, reason=reason)
    if as_json:
        click.echo(json.dumps({"Name": job.lower()}))
    else:
        print_line(f"the failures and missed times of {job.lower()} are dismissed")
    for notice in intended:
        line = f"marked as intended: {with_local_times(notice.text)}"
        if is_for_terminal() and not as_json:
            print_line(line)
        else:
            print_stderr(f"slimjobs: {printable(line)}")
