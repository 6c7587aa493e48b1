"""`slimjobs install`: plans, checks, applies the steps, and waits for the service."""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from pathlib import Path
from typing import Final

import click

from slimjobs.core.configuration.advice.job_warnings import configuration_warnings
from slimjobs.deploy.cli.arguments.options import FileName
from slimjobs.deploy.cli.operations.install import services
from slimjobs.deploy.cli.operations.install.alert_tests import send_alert_tests, webhooks_to_test
from slimjobs.deploy.cli.operations.install.checks import content_problems, missing_programs, problems_of
from slimjobs.deploy.cli.operations.install.crontabs import crontab_warnings
from slimjobs.deploy.cli.operations.install.imported_jobs import wrong_user_warnings
from slimjobs.deploy.cli.operations.install.inputs import STDIN
from slimjobs.deploy.cli.operations.install.layout import DEFAULT_USER, RUNNER, Layout
from slimjobs.deploy.cli.operations.install.package import Package
from slimjobs.deploy.cli.operations.install.plan import Plan, Request, make_plan
from slimjobs.deploy.cli.operations.install.probes import probe_services
from slimjobs.deploy.cli.operations.install.summary import open_points, summary_lines
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr, printable

_FILE: Final = FileName(path_type=Path, allow_dash=True, readable=False)


@click.command("install")
@click.argument("file", required=False, type=_FILE)
@click.option("--user", metavar="NAME", help=f"The user of the jobs. By default a new one, '{DEFAULT_USER}'.")
@click.option("--alert-url-file", type=_FILE, help="A file with the email or webhook URL to which every fault is sent.")
@click.option("--separate-users", is_flag=True, help="Convert an installation of 0.6.0: give the node its own user.")
@click.option("--dry-run", is_flag=True, help="Make the checks, and print the files and commands.")
def install(
    file: Path | None, user: str | None, alert_url_file: Path | None, separate_users: bool, dry_run: bool
) -> None:
    """Set up the node and its runner as systemd services, and start them.

    FILE is the jobs configuration, or a folder of them. It is copied to /etc/slimjobs/jobs. The service listens on
    loopback, and requires tokens.

    \b
    sudo slimjobs install jobs.yaml --user "$USER" --alert-url-file alert-url

    After an upgrade or a change of the settings, repeat it without arguments. That renews the units and restarts the
    node, while jobs go on.

    Exits with 2 if a check fails; nothing has changed then. Exits with 1 if a step, the service or the test message
    for --alert-url-file fails.
    """
    layout = Layout()
    if file == alert_url_file == STDIN:
        raise click.UsageError("only one of FILE and --alert-url-file can be stdin.")
    if os.geteuid() != 0:
        raise CommandError(ExitCode.USAGE, "install needs root, also for its checks; run it with sudo")
    if not os.path.isdir(layout.systemd_marker):
        raise CommandError(ExitCode.USAGE, "this machine does not run systemd; start `slimjobs serve` in another way")
    with nullcontext() if dry_run else _lock(layout):
        plan = _checked_plan(Request(file, user, alert_url_file, separate_users), layout)
        if dry_run:
            _print_steps(plan)
        else:
            had_runner = services.is_running(RUNNER)
            _apply(plan)
            _report(plan, is_runner_outdated=had_runner and _is_runner_outdated(plan))


@contextmanager
def _lock(layout: Layout) -> Iterator[None]:
    with open(os.open(layout.lock, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW, 0o600), "wb") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise CommandError(ExitCode.IN_USE, "another `slimjobs install` is running; wait for its end") from None
        yield


def _checked_plan(request: Request, layout: Layout) -> Plan:
    plan = make_plan(request, layout, Package.running())
    settings = plan.settings
    warnings = configuration_warnings(
        plan.configuration,
        settings.orchestrator,
        enforces_resources=settings.enforce_resources,
        refuses_container_jobs=settings.refuses_container_jobs,
    )
    from_cron = (*wrong_user_warnings(plan), *crontab_warnings(plan.configuration, plan.user, layout))
    probed = probe_services(plan)
    for text in (
        *(each.text for each in warnings),
        *missing_programs(plan),
        *map(printable, (*from_cron, *probed.warnings)),
    ):
        print_stderr(f"slimjobs: warning: {text}")
    if problems := [*problems_of(plan), *(probed.problems or content_problems(plan))]:
        raise CommandError(ExitCode.USAGE, *map(printable, problems), "nothing was changed")
    return plan


def _print_steps(plan: Plan) -> None:
    click.echo("The checks have passed. Without --dry-run, this would:")
    for step in plan.steps:
        click.echo(step.describe())
    for name in webhooks_to_test(plan):
        click.echo(f"send a test message to the webhook {name}")
    _print_open_points(plan)


def _apply(plan: Plan) -> None:
    os.umask(0o022)
    try:
        for step in plan.steps:
            step.apply()
    except OSError as error:
        raise CommandError(ExitCode.FAILED, str(error), "correct the cause, and repeat this command") from None
    services.wait_until_ready(plan.settings, plan.socket)


def _report(plan: Plan, *, is_runner_outdated: bool) -> None:
    """Print the summary, and then send the test message to new webhooks for alerts.

    The test comes last. The user has switched the crontab off by now, so jobs must run even if alerts do not work.
    """
    for line in summary_lines(plan):
        click.echo(line)
    _print_open_points(plan)
    if is_runner_outdated:
        click.echo("\nThe runner is outdated: the package, its unit or the settings have changed since it started.")
        click.echo(f"Its restart ends running jobs, so when no run is active: sudo systemctl restart {RUNNER}")
    send_alert_tests(plan)


def _print_open_points(plan: Plan) -> None:
    if points := list(open_points(plan)):
        click.echo("\n- ".join(["\nLeft to decide:", *points]))


def _is_runner_outdated(plan: Plan) -> bool:
    files = (plan.layout.units / RUNNER, plan.layout.runner_settings if plan.is_separated else plan.layout.settings)
    return max(plan.package.changed_at(), *(each.stat().st_ctime for each in files)) > services.runner_started_at()
