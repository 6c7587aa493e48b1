"""A message about a schedule says whose schedule it is."""

from datetime import timedelta

import pytest

from slimjobs.testing import Simulation

pytestmark = pytest.mark.slow

WEBHOOK = {"UrlVariable": "URL", "Faults": True}
CONFIGURATION = {
    "Webhooks": {"app": WEBHOOK, "chat": WEBHOOK | {"Format": "Slack"}},
    "Configurations": {
        "report": {
            "Command": ["report"],
            "Requeue": {"Times": 1},
            "Notify": ["app:Succeeded+Failed+Cancelled+ScheduleSkipped", "chat"],
        }
    },
}


@pytest.fixture
def simulation():
    with Simulation(CONFIGURATION) as running:
        yield running


def bodies(simulation, webhook):
    return [each.body for each in simulation.notifications if each.webhook == webhook]


def test_failure_and_its_alert_name_the_failed_schedule_only(simulation):
    simulation.job("report", exit_codes=[0, 1, 1, 0])
    for hour, alias in enumerate(("acme", "globex.@here", "initech"), 1):
        simulation.client.set_schedule("report", alias, f"0 {hour} 1 1 *")
    simulation.advance(timedelta(days=1, hours=4))
    runs = [(each["type"], each["data"]["Alias"]) for each in bodies(simulation, "app") if "Id" in each["data"]]
    assert runs == [("run.succeeded", "acme"), ("run.failed", "globex.@here"), ("run.succeeded", "initech")]
    fault, reminder = (each["data"] for each in bodies(simulation, "app") if each["type"] == "service.faults")
    assert [each["Alias"] for each in (*fault["Began"], *reminder["Ongoing"])] == ["globex.@here"] * 2
    lines = [[line for line in each["text"].splitlines() if "globex" in line] for each in bodies(simulation, "chat")]
    assert lines == [['Schedule: "globex.\\u0040here"']] * 3
    assert {each.raw["Type"] for each in simulation.client.events() if "globex" in str(each.raw)} == {"ScheduleAdded"}


def test_cancellations_and_skips_have_the_alias(simulation):
    client = simulation.client
    simulation.job("report", takes=timedelta(days=1))
    for alias in "running", "queued", "deleted":
        client.set_schedule("report", alias, "0 1 1 1 *", [alias])
    client.set_schedule("report", "skipped", "0 2,3 1 1 *", ["skipped"], concurrency_policy="Forbid")
    simulation.advance(timedelta(hours=3, minutes=1))
    runs = {each.raw["Args"][0]: each for each in client.runs(job="report")}
    client.delete(runs["deleted"].id)
    for alias in "queued", "running":
        client.cancel(runs[alias].id)
    simulation.advance(timedelta(minutes=1))
    sent = [each for each in bodies(simulation, "app") if each["type"] != "service.faults"]
    assert [each["data"]["Alias"] for each in sent if each["type"] == "schedule.skipped"] == ["skipped"]
    cancelled = {each["data"]["Alias"]: each["data"]["Id"] for each in sent if each["type"] == "run.cancelled"}
    assert cancelled == {alias: runs[alias].id for alias in ("running", "queued", "deleted")}
