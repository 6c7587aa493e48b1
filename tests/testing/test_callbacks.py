"""An application's callbacks: each piece of work has one, however it ends, and it names the id that the caller got."""

from datetime import timedelta

import pytest

from slimjobs.testing import Simulation

NOTIFY = {"Notify": [{"Webhook": "app", "On": ["Succeeded", "Failed", "Cancelled"]}]}
PROGRAM = {"Command": ["convert"], "Requeue": {"Times": 3, "DelaySeconds": 100}, **NOTIFY}
CONFIGURATION = {
    "Webhooks": {"app": {"Url": "http://127.0.0.1/never-called"}},
    "Configurations": {"convert": PROGRAM | {"ReplaceQueued": True}, "batch": {"GroupOf": ["convert"], **NOTIFY}},
}
HOUR = timedelta(hours=1)

SUCCEEDED = "run.succeeded", "Succeeded", ""
FAILED = "run.failed", "Failed", "BackoffLimitExceeded"
CANCELLED = "run.cancelled", "Failed", "Cancelled"
DELETED = "run.cancelled", "Deleted", ""

pytestmark = pytest.mark.slow
both_actions = pytest.mark.parametrize(("action", "end"), [("cancel", CANCELLED), ("delete", DELETED)])


@pytest.fixture
def simulation():
    with Simulation(CONFIGURATION) as running:
        yield running


def ends(simulation):
    """The one callback of each piece of work, by its first id. It must agree with the history of the last try."""
    simulation.advance(2 * HOUR)
    found = {}
    for each in simulation.notifications:
        data = each.body["data"]
        assert data["FirstId"] not in found
        found[data["FirstId"]] = each.body["type"], data["Status"], data["Reason"]
        run = simulation.client.get(data["Id"])
        assert (run.status, run.reason or "") == (data["Status"], data["Reason"])
        assert (run.started_at is None) == (data["StartTimestamp"] is None)
    return found


def test_tries_lead_back_and_a_retry_is_new_work(simulation):
    client = simulation.client
    simulation.job("convert", exit_codes=[1] * 6 + [0])
    first = client.trigger("convert")
    simulation.advance(150)
    simulation.outage(1)
    retry = client.retry(client.wait(first))
    client.delete(client.wait(retry))
    assert ends(simulation) == {first.id: FAILED, retry.id: SUCCEEDED}


@both_actions
def test_unfinished_runs(simulation, action, end):
    client = simulation.client
    simulation.job("convert", exit_codes=[1])
    with_third_try = client.trigger("convert")
    simulation.advance(150)
    simulation.job("convert", takes=HOUR)
    running, queued, delayed = (client.trigger("convert", not_before=each) for each in (None, None, HOUR))
    runs = with_third_try, delayed, queued, running
    for run in runs:
        getattr(client, action)(run)
    client.delete_runs(job="convert")
    assert ends(simulation) == {run.id: end for run in runs}


@both_actions
@pytest.mark.parametrize("in_bulk", [False, True])
def test_groups_and_their_items(simulation, action, end, in_bulk):
    client = simulation.client
    simulation.job("convert", takes=10)
    running, queued = (client.trigger("batch", items=["a", "b", "c"]) for _ in range(2))
    simulation.advance(15)
    if in_bulk:
        getattr(client, f"{action}_runs")(job="batch")
    else:
        for group in (queued, running):
            getattr(client, action)(group)
    expected = {run.id: end for run in client.runs()} | {simulation.attempts[0].run_id: SUCCEEDED}
    assert len(expected) == 8
    assert ends(simulation) == expected


def test_replaced_runs(simulation):
    simulation.job("convert", exit_codes=[1, 0])
    delays = None, None, HOUR, HOUR
    running, queued, debounced, last = (
        simulation.client.trigger("convert", concurrency_key="acme", not_before=each).id for each in delays
    )
    assert ends(simulation) == {running: FAILED, queued: CANCELLED, debounced: CANCELLED, last: SUCCEEDED}


def test_run_that_its_schedule_replaces(simulation):
    simulation.job("convert", takes=HOUR)
    schedule = {"Schedule": "1,2 0 * * *", "ConcurrencyPolicy": "Replace"}
    simulation.reload(CONFIGURATION | {"Schedules": {"convert": [schedule]}})
    assert list(ends(simulation).values()) == [DELETED, SUCCEEDED]


def test_runs_of_a_removed_job(simulation):
    running, cancelled, deleted = (simulation.client.trigger("convert") for _ in range(3))
    simulation.reload(CONFIGURATION | {"Configurations": {"other": PROGRAM}})
    simulation.client.cancel(cancelled)
    simulation.client.delete(deleted)
    assert ends(simulation) == {running.id: SUCCEEDED, cancelled.id: CANCELLED, deleted.id: DELETED}
