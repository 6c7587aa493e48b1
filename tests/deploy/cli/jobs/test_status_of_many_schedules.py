"""`GET /attention` and `slimjobs status` say how many schedules are in trouble, and how to make up for all."""

import json
from datetime import UTC, datetime

import pytest

from slimjobs.client import Client
from slimjobs.deploy.cli.printing.tables import local_time
from slimjobs.testing import AttemptOutcome, Simulation
from tests.deploy.cli.support.commands import in_process, slimjobs_in_process

pytestmark = pytest.mark.slow

HOUR = 3600
JOB = {"Command": ["report"], "BackoffLimit": 0, "NumberParallelJob": 20, "Visibility": "Public"}
JOBS = {"Configurations": dict.fromkeys(("report", "invoice", "Default"), JOB)}
TOKENS = {"admin": "admin", "reader": "read invoice"}
REPAIR = "slimjobs retry --missing"


@pytest.fixture
def simulation():
    with Simulation(JOBS, start="2030-01-07T00:00Z", tokens=TOKENS) as running:
        yield running


@pytest.fixture
def status(simulation, monkeypatch, capfd):
    command = in_process(simulation.url, monkeypatch, capfd)
    monkeypatch.setenv("SLIMJOBS_TOKEN", simulation.tokens["admin"])

    def run(*options, on_terminal=False, code=1):
        with monkeypatch.context() as patch:
            patch.setattr("sys.stdout.isatty", lambda: on_terminal)
            printed = command(" ".join(("status", *options)), code)
        return printed.out.splitlines(), printed.err.splitlines()

    return run


def subscribe(simulation, job, count, cron="0 9 * * *"):
    for number in range(count):
        simulation.client.set_schedule(job, f"customer-{number}", cron.format(number))


def fail_one_after_another(simulation, job="report", count=5):
    subscribe(simulation, job, count, "{} 9 * * *")
    simulation.job(job, behaviour=lambda _: AttemptOutcome(exit_code=3))
    simulation.advance(10 * HOUR)


def test_failing_schedules_are_one_fault_with_two_commands_everywhere(simulation, status):
    fail_one_after_another(simulation)
    (fault, cause, giving_up, _), notes = status()
    assert fault.startswith("report: 5 runs are missing since ")
    assert "for customer-4, customer-3, customer-2 and 2 more" in fault
    assert fault.endswith(f"; {REPAIR} report")
    assert cause == "  exit 3"
    assert giving_up == "  if you do not need this work: slimjobs dismiss report"
    assert notes == []
    assert status(on_terminal=True) == status()
    [document], json_notes = status("--json")
    [text] = json.loads(document)["Jobs"]["report"]
    assert text.endswith(f"; {REPAIR} report")
    assert json_notes == []


def test_single_failing_schedule_and_healthy_ones_add_nothing_to_stderr(simulation, status):
    subscribe(simulation, "invoice", 5)
    assert status(code=0)[1] == []
    fail_one_after_another(simulation, count=1)
    lines, notes = status()
    assert lines[0].startswith("report: customer-0: last run failed at ")
    assert notes == []


def test_alias_is_that_of_the_newest_failure(simulation):
    subscribe(simulation, "report", 3, "{} 9 * * *")
    simulation.job("report", exit_codes=[3, 3, 0])
    simulation.advance(10 * HOUR)
    [entry] = simulation.client.attention()
    assert entry.failing_schedules == 2
    assert entry.alias == "customer-1"
    assert entry.newest_failing == "customer-1"


def test_name_under_default_has_its_own_count_and_command(simulation):
    fail_one_after_another(simulation, "acme")
    [entry] = (each for each in simulation.client.attention() if each.failing_schedules)
    assert entry.failing_schedules == 5
    assert entry.make_up_command == f"{REPAIR} acme"


def test_role_learns_nothing_about_the_schedules_of_other_jobs(simulation):
    fail_one_after_another(simulation)
    assert Client(simulation.url, token=simulation.tokens["reader"]).attention() == []


def test_command_makes_up_for_all_that_is_owed(simulation, status):
    simulation.client.set_schedule("report", "west", "0 20 * * *", time_zone="America/Los_Angeles")
    simulation.client.set_schedule("report", "east", "0 6 * * *", time_zone="Pacific/Auckland")
    simulation.outage(44 * HOUR)
    arguments = simulation.client.attention()[0].make_up_command.split()[1:]
    token = simulation.tokens["admin"]
    done = slimjobs_in_process(*arguments, "--yes", SLIMJOBS_URL=simulation.url, SLIMJOBS_TOKEN=token)
    assert done.returncode == 0, done.stderr
    simulation.advance(60)
    assert len(simulation.attempts) == 2  # without CatchUpSeconds, a schedule is one item
    assert status(code=0)[0][0] == "nothing needs attention"


def test_paused_schedules_and_those_with_a_run_need_no_command(simulation):
    subscribe(simulation, "report", 3)
    simulation.outage(10 * HOUR)
    simulation.client.pause_schedule("report", "customer-0")
    assert [each.make_up_command for each in simulation.client.attention()] == [f"{REPAIR} report"]
    simulation.client.run_schedule("report", "customer-1", make_up_for=datetime(2030, 1, 7, 9, tzinfo=UTC))
    assert [each.make_up_command for each in simulation.client.attention()] == [None]


def test_only_a_terminal_shows_an_outage_whose_times_are_settled(simulation, status):
    subscribe(simulation, "report", 1, "*/5 * * * *")
    simulation.outage(HOUR + 60)
    simulation.advance(60)
    lines, [notice] = status(on_terminal=True, code=0)
    assert lines[0] == "nothing needs attention"
    assert notice.startswith(
        f"slimjobs: notice: The service was down at least from {local_time(1_893_974_700_000)} to "
    )
    assert "11 scheduled times were skipped: report (11)" in notice
    assert "+00:00" not in notice
    assert status(code=0) == (["nothing needs attention", "0 running, 0 queued"], [])
    assert simulation.client.attention() == []


def test_each_job_has_one_fault_however_many_schedules_were_skipped(simulation, status):
    subscribe(simulation, "invoice", 120)
    subscribe(simulation, "report", 4)
    subscribe(simulation, "acme", 2)
    simulation.outage(10 * HOUR)
    lines, notes = status()
    assert [line.partition(" since ")[0] for line in lines[:-1:2]] == [
        "acme: 2 runs are missing",
        "invoice: 120 runs are missing",
        "report: 4 runs are missing",
    ]
    assert notes == []
    assert status("--json")[1] == []


def deploy_required_parameter(simulation):
    subscribe(simulation, "invoice", 30)
    strict = JOB | {"Parameters": {"FORMAT": {"Required": True}}}
    simulation.reload({"Configurations": JOBS["Configurations"] | {"invoice": strict}})
    simulation.advance(60)


def test_status_shows_three_of_the_schedules_that_cannot_fire(simulation, status):
    deploy_required_parameter(simulation)
    lines, _ = status(on_terminal=True)
    assert [line for line in lines if "cannot fire" in line] == lines[:3]
    assert lines[3:-1] == ["27 more schedules do not fire"]
    assert status() == (lines, [])


def test_role_gets_the_number_of_schedules_that_cannot_fire(simulation, status, monkeypatch):
    deploy_required_parameter(simulation)
    monkeypatch.setenv("SLIMJOBS_TOKEN", simulation.tokens["reader"])
    [line, _], _ = status(on_terminal=True)
    assert line.startswith("invoice: 30 schedules do not fire, such as")
