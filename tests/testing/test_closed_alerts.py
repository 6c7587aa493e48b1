"""A fault that is closed names a run whose work is missing, and not one that was retried."""

import pytest

from slimjobs.testing import Simulation

pytestmark = pytest.mark.slow

WEBHOOK = {"UrlVariable": "URL", "Faults": True}
CONFIGURATION = {
    "Webhooks": {"app": WEBHOOK, "chat": WEBHOOK | {"Format": "Slack"}},
    "Configurations": {"bill": {"Command": ["bill"], "BackoffLimit": 0, "Parameters": {"CUSTOMER": {"Shown": True}}}},
}


@pytest.mark.parametrize("is_held_back", [False, True])
@pytest.mark.parametrize(("retried", "other"), [("acme", "globex"), ("globex", "acme")])
def test_closed_names_the_input_that_was_not_retried(retried, other, is_held_back):
    with Simulation(CONFIGURATION) as simulation:
        client, runs = simulation.client, {}
        simulation.job("bill", exit_codes=[1, 0] * is_held_back + [3, 4, 0])
        for customer in ["initech"] * 2 * is_held_back + ["acme", "globex"]:
            runs[customer] = client.trigger("bill", parameters={"CUSTOMER": customer})
            simulation.advance(600)
        client.retry(runs[retried])
        simulation.advance(600)
        client.dismiss("bill")
        simulation.advance(86_400)
        last = {each.webhook: each.body for each in simulation.notifications}
    run = runs[other].id
    [entry] = last["app"]["data"]["Ended"]
    assert entry["Text"] == f"1 run is given up ({run}: dismissed)"
    assert (entry["Outcome"], entry["Remedy"]) == ("Closed", f"slimjobs retry bill/{run}")
    is_latest_failure = other == "globex"  # the state has the details of only that one
    assert entry.get("Parameters") == ({"CUSTOMER": other} if is_latest_failure else None)
    assert retried not in last["chat"]["text"]
    assert runs[retried].id not in last["chat"]["text"]


def test_advised_command_repeats_a_failure_whose_replacement_was_cancelled():
    job = {
        "Command": ["render"],
        "ReplaceQueued": True,
        "Requeue": {"Times": 2, "DelaySeconds": 3600},
    }
    with Simulation(
        {"Webhooks": {"chat": WEBHOOK | {"Format": "Slack"}}, "Configurations": {"render": job}}
    ) as simulation:
        client = simulation.client
        simulation.job("render", exit_codes=[1, 0])
        client.trigger("render", concurrency_key="page")
        simulation.advance(600)
        client.cancel(client.trigger("render", concurrency_key="page"))
        simulation.advance(600)
        assert "To run it again: slimjobs retry --missing render" in simulation.notifications[-1].body["text"]
        client.retry_missing(job="render")
        simulation.advance(600)
        assert simulation.notifications[-1].body["text"].startswith("Resolved: render")
