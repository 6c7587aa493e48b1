"""Plans the webhook for `--alert-url-file`."""

from __future__ import annotations

from urllib.parse import urlsplit

from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.configuration.fields.webhooks import MAX_WEBHOOKS, Credential, Webhook, WebhookFormat, http_webhooks
from slimjobs.deploy.cli.operations.install.layout import Layout
from slimjobs.deploy.cli.operations.install.root_files import path_weakness
from slimjobs.deploy.cli.operations.install.steps import Step, WriteFile
from slimjobs.deploy.exits import CommandError, ExitCode


def plan_alerts(
    url: str, configuration: Configuration, alerts_file: bytes | None, layout: Layout
) -> tuple[dict[str, Webhook], list[Step]]:
    """The webhooks that will send faults to this URL, and the steps for that. A user's own webhook is not changed."""
    credential = Credential("UrlFile", str(layout.alert_url))
    webhooks = http_webhooks(configuration.webhooks)
    present = {name: each for name, each in webhooks.items() if each.url == credential and each.faults}
    names = ("alerts", *(f"alerts-{number}" for number in range(2, MAX_WEBHOOKS + 1)))
    name = next(iter(present), None) or next((each for each in names if each not in configuration.webhooks), "")
    is_unedited = any(alerts_file == _alerts_text(name, each, layout).encode() for each in WebhookFormat)
    if present and not is_unedited:
        return present, []
    if not present and (alerts_file is not None or len(configuration.webhooks) >= MAX_WEBHOOKS):
        advice = f"give one of its webhooks `UrlFile: {layout.alert_url}` and `Faults: true`"
        raise CommandError(ExitCode.USAGE, f"no further webhook can be added to the configuration; {advice}")
    if weakness := path_weakness(layout.jobs):
        advice = f"add a webhook with `UrlFile: {layout.alert_url}` and `Faults: true` yourself"
        raise CommandError(ExitCode.USAGE, f"{weakness}, so root does not write there; {advice}")
    kind = WebhookFormat.SLACK if urlsplit(url).hostname == "hooks.slack.com" else WebhookFormat.STANDARD
    text = _alerts_text(name, kind, layout)
    step = WriteFile(layout.alerts, text.encode(), 0o640, text, layout.group)
    return {name: Webhook(credential, None, kind, faults=True)}, [step]


def _alerts_text(name: str, kind: WebhookFormat, layout: Layout) -> str:
    slack = "    Format: Slack\n" if kind is WebhookFormat.SLACK else ""
    return f"Webhooks:\n  {name}:\n    UrlFile: {layout.alert_url}\n    Faults: true\n{slack}"
