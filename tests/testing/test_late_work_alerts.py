"""What a team hears of late work, from a whole node in virtual time. It begins on Tuesday, 1 January 2030."""

import re
from datetime import timedelta

import pytest

from slimjobs.testing import AttemptOutcome, Simulation

pytestmark = pytest.mark.slow

MINUTE, HOUR, DAY = 60, 3600, 86_400
FOREVER = 300 * DAY
JOB = {"Command": ["true"]}


def watched(jobs, **schedules):
    webhooks = {"team": {"Url": "http://127.0.0.1/faults", "Faults": True}}
    return Simulation({"Configurations": jobs, "Schedules": schedules, "Webhooks": webhooks})


def late(simulation):
    """Each `WorkLate` that was sent as a new fault, with the time of its message."""
    began = ((sent.at, each) for sent in simulation.notifications for each in sent.body["data"]["Began"])
    return [(at, each) for at, each in began if each["Kind"] == "WorkLate"]


def test_frequent_job_that_hangs_is_sent_after_about_an_hour():
    schedule = {"Schedule": "*/5 9-17 * * MON-FRI", "ConcurrencyPolicy": "Forbid"}
    with watched({"orders": JOB}, orders=[schedule]) as simulation:
        simulation.job("orders", takes=20)
        simulation.advance(10 * HOUR - MINUTE)
        simulation.job("orders", takes=FOREVER)
        simulation.advance(3 * HOUR)
        [(at, _)] = late(simulation)
        assert timedelta(hours=1) < at - simulation.attempts[-1].started_at < timedelta(minutes=76)


def test_hung_item_has_the_grace_of_its_groups_schedule():
    jobs = {"batch": {"GroupOf": ["part", "other"]}, "part": JOB, "other": JOB}
    with watched(jobs, batch=[{"Schedule": "*/15 * * * *"}]) as simulation:
        simulation.advance(20 * MINUTE)
        simulation.job("part", takes=FOREVER)
        simulation.advance(90 * MINUTE)
        assert {each["Job"] for _, each in late(simulation)} == {"batch", "part"}


def test_weekly_full_backup_is_late_only_the_first_time():
    schedules = [{"Schedule": "0 1 * * MON-FRI"}, {"Schedule": "0 1 * * SAT", "Args": ["full"]}]
    with watched({"backup": JOB}, backup=schedules) as simulation:
        simulation.job("backup", behaviour=lambda each: AttemptOutcome(takes=30 * HOUR if each.args else 10 * MINUTE))
        simulation.advance(20 * DAY)
        assert [at.day for at, _ in late(simulation)] == [6]


@pytest.mark.parametrize("takes", [20 * MINUTE, 50 * MINUTE])
def test_backlog_of_a_planned_pause_is_not_late(takes):
    with watched({"sync": JOB}, sync=[{"Schedule": "0 * * * *"}]) as simulation:
        simulation.job("sync", takes=takes)
        simulation.advance(2 * HOUR + 10 * MINUTE)
        simulation.client.pause_pool("all", until=timedelta(hours=40))
        simulation.advance(6 * DAY)
        assert late(simulation) == []


def test_remedy_of_a_hung_run_gets_its_work_done():
    jobs = {"invoices": {**JOB, "OnSuccess": ["send"]}, "send": JOB}
    with watched(jobs, invoices=[{"Schedule": "0 6 1 * *"}]) as simulation:
        simulation.client.wait(simulation.client.trigger("invoices"))
        simulation.job("invoices", takes=FOREVER)
        simulation.advance(31 * HOUR)
        simulation.job("invoices", takes=MINUTE)
        [(_, fault)] = late(simulation)
        for action, run in re.findall(r"slimjobs (cancel|retry) (\w+/\w+)", fault["Remedy"]):
            getattr(simulation.client, action)(run)
            simulation.advance(10 * MINUTE)
        assert {each.job for each in simulation.attempts if each.scheduled_at and each.exit_code == 0} == set(jobs)
