"""`slimjobs dismiss`: ends the faults about work that nobody will do."""

from __future__ import annotations

import json

import click

from slimjobs.deploy.cli.arguments import options
from slimjobs.deploy.cli.client import connect
from slimjobs.deploy.cli.printing.tables import print_line


@click.command()
@click.argument("job")
@options.client_options
def dismiss(job: str, url: str, as_json: bool) -> None:
    """Dismiss a job's failures and missed times.

    `slimjobs status` stops listing the failures of JOB so far, and the times that its schedules owe. Later ones are
    listed again.

    No run is stopped or changed. A run that hangs stays listed until it ends, and an overdue job until it succeeds.
    """
    connect(url).dismiss(job)
    if as_json:
        click.echo(json.dumps({"Name": job.lower()}))
    else:
        print_line(f"the failures and missed times of {job.lower()} are dismissed")
