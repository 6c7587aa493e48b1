"""The notice of an outage says when none of its work is missing, and never earlier."""

from urllib.parse import urlsplit

import pytest

from slimjobs.testing import Simulation
from tests.http.support.overviews import DAY, HOUR, MINUTE, ONCE, START, add_schedule, call, ms, row, simulation
from tests.support.http_requests import request

pytestmark = pytest.mark.slow


def is_resolved(sim, query=""):
    entries = call(sim, "GET", f"/attention?outage=true{query}").json()
    (outage,) = (each for each in entries if each["Kind"] == "Outage")
    assert outage["Text"].endswith(". That work has since been done or given up") == outage.get("Resolved", False)
    return outage.get("Resolved", False)


def test_outage_is_resolved_when_the_last_make_up_has_succeeded():
    with simulation({"dump": {}, "poll": {}}, {"poll": "*/5 * * * *"}) as sim:
        dump = add_schedule(sim, "dump", "0 2 * * *")
        sim.job("dump", takes=10 * MINUTE, exit_codes=[1, 0])
        sim.outage(3 * HOUR)
        sim.advance(6 * MINUTE)
        assert is_resolved(sim, "&jobs=poll")
        assert [each.resolved for each in sim.client.attention(jobs="poll", outage=True)] == [True]
        for _ in range(2):
            assert not is_resolved(sim)
            call(sim, "POST", f"/job-schedules/dump/{dump}/run?for={ms(2 * HOUR)}")
            assert not is_resolved(sim)
            sim.advance(11 * MINUTE)
        assert is_resolved(sim)


def test_work_that_the_service_has_yet_to_make_up_keeps_it_open():
    with simulation({"report": {"CatchUpSeconds": DAY}}, {"report": "0 * * * *"}) as sim:
        sim.job("report", takes=5 * MINUTE)
        sim.outage(3 * HOUR + 10 * MINUTE)
        for _ in range(3):
            assert not is_resolved(sim)
            sim.advance(5 * MINUTE + 10)
        sim.advance(5 * MINUTE)
        assert is_resolved(sim)


def test_pause_does_not_resolve_it_but_a_dismissal_does():
    with simulation({"dump": {}}) as sim:
        dump = add_schedule(sim, "dump", "0 2 * * *")
        sim.outage(3 * HOUR)
        call(sim, "POST", f"/job-schedules/dump/{dump}/pause")
        assert not is_resolved(sim)
        call(sim, "POST", "/queues/dump/dismiss")
        assert is_resolved(sim)


def test_removal_of_the_job_does_not_resolve_it():
    with simulation({"dump": {}}, {"dump": "0 2 * * *"}) as sim:
        sim.outage(3 * HOUR)
        sim.reload({"Configurations": {"other": ONCE}})
        assert not is_resolved(sim)


def test_failures_before_and_after_it_are_not_its_work():
    with simulation({"report": {"CatchUpSeconds": DAY}}, {"report": "0 * * * *"}) as sim:
        sim.job("report", exit_codes=[1, 0, 0, 1])
        sim.advance(HOUR + 10 * MINUTE)
        sim.outage(2 * HOUR)
        sim.advance(HOUR)
        assert row(sim, "report")["MissingItems"]["Total"] == 2
        assert is_resolved(sim)


def test_external_caller_is_never_told_that_it_is_resolved():
    jobs = {"Configurations": {"poll": ONCE | {"Visibility": "Public"}}}
    settings = {"SlimFaas__TrustedNetworks": "192.0.2.0/24"}
    with Simulation(jobs, start=START, tokens={"admin": "admin"}, settings=settings) as sim:
        add_schedule(sim, "poll", "*/5 * * * *")
        sim.outage(3 * HOUR)
        sim.advance(6 * MINUTE)
        assert is_resolved(sim)
        entries = request(urlsplit(sim.url).port, "GET", "/attention?outage=true").json()
        assert [each.get("Resolved", False) for each in entries if each["Kind"] == "Outage"] == [False]
