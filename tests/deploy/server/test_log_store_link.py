"""`SlimFaas__LogsUrl` on a real node: in runs, notifications and `slimjobs logs`."""

import json

import pytest

from slimjobs.client import Client
from tests.core.node.notifications.support.receiver import receiver
from tests.support.jobs import ENDLESS
from tests.support.nodes import node, slimjobs
from tests.support.processes import until

pytestmark = pytest.mark.slow

JOBS = {
    "brief": {
        "Command": ["echo", "hello"],
        "TtlSecondsAfterFinished": 0,
        "StoreOutputDays": 0,
        "Notify": [{"Webhook": name, "On": ["Succeeded"]} for name in ("ops", "chat")],
    },
    "long": {"Command": ENDLESS, "Visibility": "Public"},
    "group": {"GroupOf": ["item"]},
    "item": {"Command": ["true"]},
}


@pytest.fixture(scope="module")
def hooks():
    with receiver() as receiving:
        yield receiving


@pytest.fixture(scope="module")
def served(tmp_path_factory, hooks):
    webhooks = {"ops": {"Url": hooks.url}, "chat": {"Url": hooks.url, "Format": "Slack"}}
    settings = {
        "SlimFaas__JobsConfiguration": json.dumps({"Webhooks": webhooks, "Configurations": JOBS}),
        "SlimFaas__LogsUrl": "https://logs.example/{object}/{from_ms}/{to_ms}",
    }
    with node(tmp_path_factory.mktemp("node"), **settings) as running:
        yield running.ready()


def test_expired_run_has_the_same_link_everywhere(served, hooks):
    run = served.trigger("brief")
    until(lambda: served.get("/job/brief") == [] and len(hooks.requests) >= 2, "the run has expired and is reported")
    shown = served.get(f"/runs/{run}")
    link = (
        f"https://logs.example/{shown['Name']}/{shown['StartTimestamp'] - 60_000}/{shown['FinishTimestamp'] + 60_000}"
    )
    assert Client(served.url).get(run).logs_url == link
    posted = {key: value for each in hooks.requests for key, value in json.loads(each.body).items()}
    assert posted["data"]["LogsUrl"] == link
    assert f"Logs: {link}" in posted["text"].splitlines()
    assert link in slimjobs("logs", f"brief/{run}", "--url", served.url).stderr


def test_link_needs_a_role_and_an_attempt(served):
    active, queued = served.trigger("long"), served.trigger("long")
    served.until_status("long", active, "Running")
    for route in ("/job/long", "/runs"):
        shown = served.get(f"{route}/{active}")
        assert int(shown["LogsUrl"].rpartition("/")[2]) > shown["StartTimestamp"] + 3_600_000
        assert "LogsUrl" not in served.get(f"{route}/{active}", headers={"X-Forwarded-For": "192.0.2.1"})
        assert "LogsUrl" not in served.get(f"{route}/{queued}")


def test_group_has_no_link(served):
    group = served.trigger("group", Items=[{}])
    served.until_status("group", group, "Succeeded")
    assert "LogsUrl" not in served.get(f"/runs/{group}")
