"""The status routes in a simulation: their waits move the virtual time."""

import pytest

from slimjobs.client import Client, Conflict, WorkStatus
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


@pytest.mark.slow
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


@pytest.mark.slow
def test_trigger_token_is_led_only_to_its_own_runs():
    with Simulation({"Configurations": JOBS}, tokens={"shop": "trigger index"}) as simulation:
        admin, shop = simulation.client, Client(simulation.url, token=simulation.tokens["shop"])
        admin.pause_queue("index")
        ids = [each.trigger("index", concurrency_key="acme").id for each in (shop, shop, admin)]
        target = f"/runs/status?id={','.join(ids)}"
        assert [each["ReplacedBy"] for each in get(admin, target)] == [ids[1], ids[2], None]
        assert [each["ReplacedBy"] for each in get(shop, target)] == [ids[1], None]


@pytest.mark.slow
def test_client_says_why_work_waits_and_how_its_attempt_ended():
    with Simulation({"Configurations": JOBS}) as simulation:
        simulation.job("index", takes=60, exit_codes=[0])
        client = simulation.client
        running, first, second = (client.trigger("index") for _ in range(3))
        status = client.status(second, progress=True)
        assert (status.runs_ahead, status.attempt_reason) == (1, None)
        assert [(each.kind, each.run_ids) for each in status.why] == [("Ahead", (first.id,)), ("Cap", (running.id,))]
        assert client.status(first, progress=True).runs_ahead == 0
        assert client.status(second, wait=1).attempt_reason == "Completed"


def test_status_of_an_older_node_has_no_reasons():
    status = WorkStatus({"Id": "a" * 16, "Status": "Queued", "PositionInQueue": 3})
    assert (status.why, status.runs_ahead, status.attempt_reason) == ((), None, None)
