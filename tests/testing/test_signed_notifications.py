"""The bytes and headers of a simulation's notifications, judged by the library that receivers use."""

from unittest.mock import patch

import pytest
from standardwebhooks import Webhook, WebhookVerificationError, webhooks

from slimjobs.testing import SentNotification, Simulation

SECRET, OTHER = "whsec_" + "test" * 8, "whsec_" + "next" * 8
WEBHOOKS = {
    "literal": {"Url": "http://user:word@127.0.0.1/never-called", "Secret": SECRET},
    "variable": {"UrlVariable": "URL", "SecretVariable": "SECRET"},
    "rotating": {"UrlFile": "/missing/url", "SecretFile": "/missing/secret", "Format": "Slack"},
    "not-given": {"UrlVariable": "URL", "SecretVariable": "PATH"},
    "shared": {"UrlVariable": "URL", "SecretVariable": "GITHUB"},
    "invalid": {"UrlVariable": "URL", "SecretVariable": "SHORT"},
    "mail": {"Url": "smtp://127.0.0.1?from=a@example.com&to=b@example.com"},
    "job": {"Job": "send"},
}
JOBS = {
    "work": {"Command": ["work"], "Notify": [f"{name}:Succeeded" for name in WEBHOOKS]},
    "send": {"Command": ["send"], "Hook": {"Signature": "GitHub", "SecretVariable": "GITHUB"}},
}
SECRETS = {"SECRET": SECRET, "/missing/secret": f"{OTHER} {SECRET}\n", "GITHUB": "test", "SHORT": "test"}

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def simulation():
    with Simulation({"Webhooks": WEBHOOKS, "Configurations": JOBS}, secrets=SECRETS) as running:
        yield running


@pytest.fixture(scope="module")
def sent(simulation):
    simulation.client.wait(simulation.client.trigger("work"))
    return {each.webhook: each for each in simulation.notifications}


def verify(request, secret):
    with patch.object(webhooks, "datetime", wraps=webhooks.datetime) as clock:
        clock.now.return_value = request.at
        return Webhook(secret).verify(request.content, request.headers)


def test_signatures_hold_in_virtual_time(sent):
    for name, secret in ("literal", SECRET), ("variable", SECRET), ("rotating", SECRET), ("rotating", OTHER):
        assert verify(sent[name], secret) == sent[name].body
    with pytest.raises(WebhookVerificationError, match="No matching signature"):
        verify(sent["variable"], OTHER)


def test_other_headers(sent):
    assert sent["literal"].headers["Authorization"] == "Basic dXNlcjp3b3Jk"
    for unsigned in sent["not-given"], sent["shared"], sent["invalid"]:
        assert unsigned.headers.keys() == {"User-Agent", "Content-Type", "webhook-id", "webhook-timestamp"}
    assert sent["mail"].headers == sent["job"].headers == {}


def test_comparison_ignores_only_what_is_not_given(sent):
    request = sent["literal"]
    released = "literal", "work", request.at, request.body
    assert request == SentNotification(*released)
    assert request != SentNotification(*released, content=b"")
    assert request != SentNotification(*released, headers={})
