"""Which values of parameters reach a webhook."""

from datetime import timedelta

import pytest

from slimjobs.testing import Simulation

pytestmark = pytest.mark.slow


def configuration(*shown):
    webhook = {"UrlVariable": "URL", "Faults": True}
    job = {
        "Command": ["convert"],
        "Requeue": {"Times": 1},
        "Parameters": {name: {"Shown": name in shown} for name in ("FILE", "CUSTOMER", "TOKEN")},
        "Notify": ["app:Succeeded+Failed+Cancelled", "chat"],
    }
    return {"Webhooks": {"app": webhook, "chat": webhook | {"Format": "Slack"}}, "Configurations": {"convert": job}}


@pytest.fixture
def simulation():
    with Simulation(configuration("FILE", "CUSTOMER")) as running:
        yield running


def bodies(simulation, webhook):
    return [each.body for each in simulation.notifications if each.webhook == webhook]


def test_failure_has_only_values_that_were_and_are_shown(simulation):
    simulation.job("convert", exit_codes=[1])
    simulation.client.trigger("convert", parameters={"FILE": "a.pdf", "CUSTOMER": "acme-1", "TOKEN": "SECRET"})
    simulation.reload(configuration("CUSTOMER", "TOKEN"))
    simulation.advance(timedelta(hours=1))
    simulation.reload(configuration("FILE"))
    simulation.advance(timedelta(days=1))
    failed, fault, reminder = (each["data"] for each in bodies(simulation, "app"))
    assert failed["Parameters"] == fault["Began"][0]["Parameters"] == {"CUSTOMER": "acme-1"}
    assert reminder["Ongoing"][0]["Parameters"] == {}
    texts = [each["text"].splitlines() for each in bodies(simulation, "chat")]
    assert ['Parameters: CUSTOMER="acme-1"' in each for each in texts] == [True, True, False]
    assert {each.raw["Type"] for each in simulation.client.events() if "acme-1" in str(each.raw)} == {"RunEnqueued"}


def test_values_are_whole_or_null_however_the_run_ends(simulation):
    client, fitting = simulation.client, "é" * 126
    files = fitting, fitting + "x", "", "a.pdf"
    running, queued, cancelled, last = (
        client.trigger("convert", parameters={"FILE": each, "CUSTOMER": "acme"}) for each in files
    )
    client.delete(queued)
    client.cancel(cancelled)
    client.delete(running)
    client.wait(last)
    assert [each["data"]["Parameters"] for each in bodies(simulation, "app")] == [
        {"FILE": each, "CUSTOMER": "acme"} for each in (None, "", fitting, "a.pdf")
    ]
