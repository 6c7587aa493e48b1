"""`status`, `show` and alerts name the error of a crash, of a group's item, and of an attempt before a timeout."""

import json
from pathlib import Path

import pytest

from slimjobs.testing import AttemptOutcome, Simulation
from tests.deploy.cli.support.commands import slimjobs_in_process

pytestmark = pytest.mark.slow

CRASHES = Path(__file__).parents[1] / "core" / "crashes"
ERRORS = json.loads((CRASHES / "errors.json").read_text())
PROGRAM = {"Command": ["program"], "BackoffLimit": 0}
WEBHOOK = {"Url": "http://127.0.0.1/never-called", "Faults": True, "Format": "Slack", "OutputLines": 3}
INVOICE = PROGRAM | {"Parameters": {"CUSTOMER": {"Shown": True}, "IBAN": {"Default": "DE-1234"}}}


def command(simulation, *words, token=None):
    access = {} if token is None else {"SLIMJOBS_TOKEN": simulation.tokens[token]}
    return slimjobs_in_process(*words, SLIMJOBS_URL=simulation.url, **access).stdout


def alerts(simulation, webhook="ops"):
    return "\n".join(each.body["text"] for each in simulation.notifications if each.webhook == webhook)


@pytest.mark.parametrize("name", ["node-plain", "java-overflow", "go-goroutines"])
def test_crash_is_named_by_its_message(name):
    with Simulation({"Webhooks": {"ops": WEBHOOK}, "Configurations": {"sync": PROGRAM}}) as simulation:
        simulation.job("sync", exit_codes=[1], output=(CRASHES / f"{name}.txt").read_bytes())
        simulation.client.trigger("sync")
        simulation.advance(600)
        assert f"\n  exit 1: {ERRORS[name]}\n" in command(simulation, "status")
        assert ERRORS[name] in command(simulation, "show", "sync")
        assert ERRORS[name] in command(simulation, "history", "--failed")
        lines = alerts(simulation).partition("Output:\n")[2].split("\n")
        assert lines[0] == ERRORS[name]
        assert len(lines) == 3


def test_timeout_also_names_the_attempt_that_had_failed():
    def behaviour(attempt):
        if attempt.number == 1:
            return AttemptOutcome(exit_code=3, output="the table is locked\n")
        return AttemptOutcome(takes=9000, output="waiting\n")

    job = {"Command": ["program"], "ActiveDeadlineSeconds": 1800}
    with Simulation({"Webhooks": {"ops": WEBHOOK}, "Configurations": {"sync": job}}) as simulation:
        simulation.job("sync", behaviour=behaviour)
        simulation.client.trigger("sync")
        simulation.advance(3600)
        error = "attempt 1 had failed (exit 3): the table is locked"
        assert f"  timed out after 30 min: {error}\n" in command(simulation, "status")
        assert error in command(simulation, "show", "sync")
        assert "timed out after 30 min" in alerts(simulation)
        assert "attempt 1 had failed (exit 3)" in alerts(simulation)
        assert alerts(simulation).endswith("Output:\nthe table is locked")


def test_timeout_while_the_next_attempt_waits_names_the_attempt_that_had_failed():
    job = {"Command": ["program"], "ActiveDeadlineSeconds": 8}
    with Simulation({"Webhooks": {"ops": WEBHOOK}, "Configurations": {"sync": job}}) as simulation:
        simulation.job("sync", takes=1, exit_codes=[3], output="the table is locked\n")
        simulation.client.trigger("sync")
        simulation.advance(600)
        cause = "attempt 1 had failed (exit 3)"
        assert f"  timed out after 8 s: {cause}: the table is locked\n" in command(simulation, "status")
        assert cause in alerts(simulation)


def bill(attempt):
    customer = attempt.parameters["CUSTOMER"]
    if customer.startswith("good"):
        return AttemptOutcome()
    return AttemptOutcome(exit_code=3, output="reading\nthere is no address\n")


def test_group_names_a_failed_item_only_to_those_who_may_see_it():
    webhooks = {
        "ops": WEBHOOK,
        "team": WEBHOOK | {"Faults": ["month"]},
        "quiet": WEBHOOK | {"OutputLines": 0},
        "each": WEBHOOK | {"Faults": False, "OutputLines": 0},
    }
    jobs = {"invoice": INVOICE, "month": {"GroupOf": ["invoice"], "Notify": [{"Webhook": "each", "OutputLines": 1}]}}
    tokens = {"all": "read", "team": "read month"}
    with Simulation({"Webhooks": webhooks, "Configurations": jobs}, tokens=tokens) as simulation:
        simulation.job("invoice", behaviour=bill)
        items = [{"Args": ["private"], "Parameters": {"CUSTOMER": each}} for each in ("good", "acme")]
        simulation.client.request("POST", "/job/month", {"Items": items})
        simulation.advance(600)
        [item] = simulation.client.runs(job="invoice", status="Failed")
        cause = f"the item {item.ref} for private CUSTOMER=acme failed (exit 3): there is no address"
        assert f"  1 of 2 items failed: {cause}\n" in command(simulation, "status", token="all")
        assert f"{cause}\n  | reading\n" in command(simulation, "show", "month", token="all")
        assert "  1 of 2 items failed\n" in command(simulation, "status", token="team")
        for webhook in ("ops", "quiet", "each"):
            assert f'the item {item.ref} for CUSTOMER="acme" failed (exit 3)' in alerts(simulation, webhook)
            assert ("there is no address" in alerts(simulation, webhook)) == (webhook != "quiet")
            assert "private" not in alerts(simulation, webhook)
            assert "DE-1234" not in alerts(simulation, webhook)
        assert "items of this group did not succeed" in alerts(simulation, "team")
        for hidden in ("invoice", "acme", "address"):
            assert hidden not in alerts(simulation, "team")


def test_failed_invoices_among_successes_are_named_by_their_customers():
    webhooks = {"ops": WEBHOOK, "json": WEBHOOK | {"Format": "Standard"}}
    configuration = {"Webhooks": webhooks, "Configurations": {"invoice": INVOICE}}
    with Simulation(configuration, tokens={"reader": "read"}) as simulation:
        simulation.job("invoice", behaviour=bill)
        for customer in ("acme", "good-1", "bolt", "<!here>", "delta", "good-2"):
            simulation.client.trigger("invoice", parameters={"CUSTOMER": customer})
        simulation.advance(2 * 86_400)
        status = command(simulation, "status", token="reader")
        assert "\n  for CUSTOMER=delta; CUSTOMER='<!here>'; CUSTOMER=bolt; and 1 more\n" in status
        assert "IBAN=DE-1234" in command(simulation, "status")
        named = 'CUSTOMER="delta"; CUSTOMER="\\u003c!here&gt;"; CUSTOMER="bolt"'
        assert f"Failed for, the latest first: {named}\n" in alerts(simulation)
        last = [each.body["data"] for each in simulation.notifications if each.webhook == "json"][-1]
        [fault] = last["Began"] + last["Ongoing"]
        assert fault["FailedFor"] == [{"CUSTOMER": each} for each in ("delta", "<!here>", "bolt")]
        for text in (status, alerts(simulation)):
            assert "AnySuccessCounts" not in text
            assert "DE-1234" not in text
