"""Sends the test messages of an installation."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import chdir, contextmanager

import click

from slimjobs.core.configuration.fields.webhooks import Webhook, http_webhooks
from slimjobs.deploy.cli.installed.installation import InstalledUnit
from slimjobs.deploy.cli.operations.install.layout import NODE
from slimjobs.deploy.cli.operations.install.plan import Plan
from slimjobs.deploy.cli.reports.webhook_tests import send_tests
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr


def webhooks_to_test(plan: Plan) -> dict[str, Webhook]:
    """Those that get a new URL, and at the first installation all with `Faults`."""
    webhooks = http_webhooks(plan.configuration.webhooks)
    return {name: each for name, each in webhooks.items() if name in plan.new_alerts or (plan.is_first and each.faults)}


def send_alert_tests(plan: Plan) -> None:
    """Raises `CommandError` if the URL of `--alert-url-file` fails. Any other failure is a warning."""
    has_failed = False
    with _environment_of(InstalledUnit(plan.layout.units / NODE)):
        for test in send_tests(webhooks_to_test(plan), plan.settings.public_url):
            click.echo(f"\n{test}")
            if test.error and test.webhook in plan.new_alerts:
                has_failed = True
            elif test.error:
                print_stderr(
                    f"slimjobs: warning: alerts to the webhook {test.webhook} do not arrive. Correct its URL or its "
                    f"server, and run: sudo slimjobs check --send-test {plan.layout.jobs}"
                )
    if has_failed:
        advice = "Correct the URL or its server, and run: sudo slimjobs install --alert-url-file FILE"
        raise CommandError(ExitCode.FAILED, f"the jobs are running, but alerts do not arrive. {advice}")


@contextmanager
def _environment_of(node: InstalledUnit) -> Iterator[None]:
    """Use the node's variables and directory, for a `UrlVariable`, a relative `UrlFile` or `SSL_CERT_FILE`."""
    own, variables = dict(os.environ), node.variables()
    try:
        os.environ.clear()
        os.environ.update(variables)
        with chdir(node.directory):
            yield
    finally:
        os.environ.clear()
        os.environ.update(own)
