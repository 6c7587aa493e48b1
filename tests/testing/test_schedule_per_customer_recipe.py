"""The code of the recipe "A schedule for each customer" runs in the simulation, with the recipe's settings and role."""

import os
import re
import subprocess
from collections import Counter
from datetime import date, datetime, timedelta
from types import SimpleNamespace
from zoneinfo import ZoneInfo

import pytest
import yaml

from slimjobs.client import NotFound
from slimjobs.testing import AttemptOutcome, Simulation
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.support.documents import blocks, read
from tests.support.transcripts import saved_files

pytestmark = pytest.mark.slow

PAGE = "docs/recipes/schedule-per-customer.md"
FILES = saved_files(PAGE)
SETTINGS = dict(re.findall(r"(SlimFaas__\w+)=(\S+)", read(PAGE)))
[ROLE] = re.findall(r"with the role `(.*?)`", read(PAGE))


@pytest.fixture
def simulation(tmp_path):
    (tmp_path / "jobs.yaml").write_text(FILES["jobs.yaml"])
    with Simulation(
        tmp_path / "jobs.yaml", start="2030-01-01T00:30Z", settings=SETTINGS, tokens={"application": ROLE}
    ) as started:
        yield started


@pytest.fixture
def reports(simulation, monkeypatch):
    """The module `reports.py`."""
    monkeypatch.setenv("SLIMJOBS_URL", simulation.url)
    monkeypatch.setenv("SLIMJOBS_TOKEN", simulation.tokens["application"])
    names = {}
    exec(FILES["reports.py"], names)
    return SimpleNamespace(**names)


def started(simulation):
    return [(each.parameters["CUSTOMER"], f"{each.scheduled_at:%d %H:%M}") for each in simulation.attempts]


def events(simulation):
    return [each.cursor for each in simulation.client.events(job="report")]


def test_each_customer_has_its_own_time_and_pause(simulation, reports):
    for customer, hour, zone in [(17, 8, "Europe/Paris"), (170, 9, "UTC"), (1742, 10, "UTC")]:
        simulation.lose_responses(1)
        reports.subscribe(customer, hour, zone)
    reports.pause(170)
    reports.subscribe(170, 11, "UTC")
    simulation.advance(timedelta(days=1))
    reports.client.resume_schedule("report", "customer-170")
    simulation.advance(timedelta(days=1))
    assert started(simulation) == [
        ("17", "01 07:00"),
        ("1742", "01 10:00"),
        ("17", "02 07:00"),
        ("1742", "02 10:00"),
        ("170", "02 11:00"),
    ]


def test_moved_report_is_sent_once_a_day(simulation, reports, tmp_path):
    sent = []

    def run_script(attempt):
        day = attempt.scheduled_at.astimezone(ZoneInfo("Asia/Tokyo")).date().isoformat()
        variables = {"PATH": os.defpath, "SLIMFAAS_SCHEDULED_DATE": day, **attempt.parameters}
        ended = subprocess.run(["sh", "-c", FILES["report.sh"]], cwd=tmp_path, env=variables, capture_output=True)
        sent.append((day, ended.returncode, ended.stdout))
        return AttemptOutcome()

    simulation.job("report", behaviour=run_script)
    reports.subscribe(17, 8, "Asia/Tokyo")
    simulation.advance(datetime.fromisoformat("2030-01-02T08:30+09:00") - simulation.now)
    reports.subscribe(17, 9, "Asia/Tokyo")
    simulation.advance(timedelta(hours=25))
    report = b"sent the report to 17\n"
    assert sent == [("2030-01-02", 0, report), ("2030-01-03", 0, report)]
    run_script(simulation.attempts[0])  # as after a reboot
    assert sent[-1] == ("2030-01-02", 0, b"")


def test_report_that_is_moved_into_the_past_is_made_up_once(simulation, reports):
    reports.subscribe(17, 9, "UTC")
    simulation.advance(timedelta(hours=8))
    simulation.lose_responses(1)
    reports.subscribe(17, 8, "UTC")
    reports.subscribe(17, 8, "UTC")
    simulation.advance(timedelta(days=1))
    assert started(simulation) == [("17", "01 08:30"), ("17", "02 08:00")]  # the first is for the edit's time


def test_subscription_that_is_cancelled_from_next_month_ends_and_can_be_renewed(simulation, reports):
    reports.subscribe(17, 23, "America/New_York", last_day=date(2030, 1, 31))
    simulation.advance(timedelta(days=40))
    assert started(simulation)[-1] == ("17", "01 04:00")  # 31 January in New York
    assert reports.client.get_schedule("report", "customer-17").ended
    sent = len(simulation.attempts)
    reports.subscribe(17, 23, "America/New_York", last_day=date(2030, 1, 31))
    reports.subscribe(17, 23, "America/New_York")
    simulation.advance(timedelta(days=1))
    assert started(simulation)[sent:] == [("17", "10 04:00")]


def test_extra_run_marks_no_day_as_sent(tmp_path):
    def send(**variables):
        variables |= {"PATH": os.defpath, "CUSTOMER": "17"}
        return subprocess.check_output(["sh", "-c", FILES["report.sh"]], cwd=tmp_path, env=variables)

    assert [send(), send()] == [b"sent the report to 17\n"] * 2
    assert list(tmp_path.iterdir()) == []


def test_commands_for_an_outage_serve_only_the_customers_who_are_still_there(simulation, reports):
    for customer in (17, 170, 1742):
        reports.subscribe(customer, 1, "UTC")
    simulation.job("report", exit_codes=[1])
    simulation.advance(timedelta(hours=12))
    simulation.outage(timedelta(days=1))
    simulation.advance(timedelta(hours=1))  # the make-ups fail too
    reports.pause(170)
    reports.leave(1742)
    simulation.job("report")
    settings = {"SLIMJOBS_URL": simulation.url, "SLIMJOBS_TOKEN": simulation.tokens["application"]}
    [commands] = (block for block in blocks(PAGE, "sh") if "--missing" in block)
    listed, retried = (slimjobs_in_process(*line.split()[1:], **settings) for line in commands.splitlines())
    assert listed.returncode == 0, listed.stderr
    assert listed.stdout.count("customer-17 ") == 2
    assert "customer-1742" not in listed.stdout
    assert retried.returncode == 0, retried.stderr
    simulation.advance(timedelta(hours=1))
    sent = [run for run, attempt in zip(started(simulation), simulation.attempts, strict=True) if not attempt.exit_code]
    assert sent == [("17", "01 01:00"), ("17", "02 01:00")]


def test_every_day_of_an_outage_is_sent_without_an_operator(simulation, reports):
    reports.subscribe(17, 1, "UTC")
    simulation.outage(timedelta(days=3))
    simulation.advance(timedelta(minutes=10))
    assert started(simulation) == [("17", "01 01:00"), ("17", "02 01:00"), ("17", "03 01:00")]
    assert reports.client.attention() == []


def test_parameter_that_is_added_in_three_steps_costs_no_report(simulation, reports):
    def declare(parameter):
        configuration = yaml.safe_load(FILES["jobs.yaml"])
        configuration["Configurations"]["report"]["Parameters"] |= yaml.safe_load(parameter)
        simulation.reload(configuration)

    reports.subscribe(17, 1, "UTC")
    [with_default] = re.findall(r"such as `(FORMAT: .*?)`", read(PAGE))
    declare(with_default)
    simulation.advance(timedelta(days=1))
    edited = {}
    exec(FILES["reports.py"].replace("customer},\n        conc", 'customer, "FORMAT": "csv"},\n        conc'), edited)
    edited["subscribe"](17, 1, "UTC")
    declare("FORMAT: {Required: true}")
    simulation.advance(timedelta(days=1))
    assert [each.parameters["FORMAT"] for each in simulation.attempts] == ["pdf", "csv"]


def test_more_customers_than_the_default_limit_all_run_after_an_outage(simulation, reports):
    customers = range(1100)
    for customer in customers:
        reports.subscribe(customer, 1, "UTC")
    before = events(simulation)
    for customer in customers:
        reports.subscribe(customer, 1, "UTC")
    assert events(simulation) == before
    simulation.outage(timedelta(hours=5))
    simulation.advance(timedelta(hours=1))
    assert Counter(started(simulation)) == {(str(customer), "01 01:00"): 1 for customer in customers}


def test_leaving_customer_loses_its_schedule_runs_and_output_and_no_other_does(simulation, reports):
    client = simulation.client
    for customer in (17, 170):
        reports.subscribe(customer, 1, "UTC")
    simulation.job("report", output="figures\n")
    simulation.advance(timedelta(days=1))
    simulation.job("report", takes=timedelta(hours=5), output="figures\n")
    simulation.advance(timedelta(hours=1))

    simulation.lose_responses(1)
    reports.leave(17)
    reports.leave(17)
    simulation.advance(timedelta(days=1, hours=5))

    assert [each.alias for each in client.schedules("report")] == ["customer-170"]
    left, stayed = (list(client.runs(job="report", concurrency_key=each)) for each in (17, 170))
    assert [(each.succeeded, client.logs(each)) for each in stayed] == [(True, "figures\n")] * 3
    assert [each.succeeded for each in left] == [False, True]
    for run in left:
        with pytest.raises(NotFound):
            client.logs(run)
