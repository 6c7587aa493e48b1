"""The status routes in a simulation: their waits move the virtual time."""

import pytest

from slimjobs.client import Client, Conflict
from slimjobs.testing import Simulation

JOBS = {
    "flaky": {"Command": ["true"], "Requeue": {"Times": 1, "DelaySeconds": 100}, "KeepResult": True},
    "index": {
        "Command": ["true"],
        "ReplaceQueued": True,
        "Visibility": "Public",
        "AllowedOverrides": ["ConcurrencyKey"],
    },
    "batch": {"GroupOf": ["flaky"]},
}


def get(client: Client, target: str):
    return client.transport.request("GET", target).body


def test_wait_moves_to_the_end_of_the_last_try():
    with Simulation({"Configurations": JOBS}) as simulation:
        simulation.job("flaky", takes=3600, exit_codes=[1, 0], result="7 pages")
        run = simulation.client.trigger("flaky")
        status = get(simulation.client, f"/runs/{run.id}/status?wait=1")
        assert (status["Status"], status["Tries"], status["Result"]) == ("Succeeded", 2, "7 pages")
        assert simulation.now == simulation.attempts[1].finished_at
        simulation.outage(86_400)
        assert get(simulation.client, f"/runs/{run.id}/status?wait=1") == status

        group, short = simulation.client.trigger("batch"), simulation.client.trigger("index")
        listed = get(simulation.client, f"/runs/status?id={group.id},{short.id}&wait=1")
        assert [each["Status"] for each in listed] == ["Running", "Succeeded"]
        assert get(simulation.client, f"/runs/{group.id}/status?wait=1")["Status"] == "Succeeded"


def test_timeout_covers_all_tries_and_waits_add_up_to_the_horizon():
    with Simulation({"Configurations": JOBS}, timeouts=True, horizon=150) as simulation:
        simulation.job("flaky", takes=20, exit_codes=[1])
        began, client = simulation.now, simulation.client
        target = f"/runs/{client.trigger('flaky').id}/status?wait=60"
        client.pause_queue("flaky")
        for seconds in (60, 120):
            status = get(client, target)
            assert (status["Status"], status["Tries"], (simulation.now - began).total_seconds()) == (
                "Queued",
                2,
                seconds,
            )
        with pytest.raises(Conflict, match=r"horizon.*still Queued.*Paused"):
            get(client, target)
        assert (simulation.now - began).total_seconds() == 20 + 150


def test_trigger_token_is_led_only_to_its_own_runs():
    with Simulation({"Configurations": JOBS}, tokens={"shop": "trigger index"}) as simulation:
        admin, shop = simulation.client, Client(simulation.url, token=simulation.tokens["shop"])
        admin.pause_queue("index")
        ids = [each.trigger("index", concurrency_key="acme").id for each in (shop, shop, admin)]
        target = f"/runs/status?id={','.join(ids)}"
        assert [each["ReplacedBy"] for each in get(admin, target)] == [ids[1], ids[2], None]
        assert [each["ReplacedBy"] for each in get(shop, target)] == [ids[1], None]
