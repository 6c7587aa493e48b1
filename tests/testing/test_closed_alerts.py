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
        simulation.advance(86_400)
        last = {each.webhook: each.body for each in simulation.notifications}
        [attempt] = (each for each in simulation.attempts if each.run_id == runs[other].id)
    [entry] = last["app"]["data"]["Ended"]
    assert attempt.finished_at.isoformat(timespec="seconds") in entry["Text"]
    assert (entry["Outcome"], entry["Remedy"]) == ("Closed", f"slimjobs retry bill/{attempt.run_id}")
    assert (entry["Id"], entry["ExitCode"]) == (attempt.run_id, attempt.exit_code)
    assert entry["Parameters"] == {"CUSTOMER": other}
    assert (other in last["chat"]["text"], retried in last["chat"]["text"]) == (True, False)
