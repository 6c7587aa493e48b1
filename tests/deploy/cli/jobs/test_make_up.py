"""`slimjobs schedule run` for past times, against the real service in virtual time."""

import io
import json
import secrets
import subprocess
from concurrent.futures import ThreadPoolExecutor
from datetime import date, datetime, timedelta

import pytest

from slimjobs.client import Client
from slimjobs.core.work import job_plan
from slimjobs.core.work.job_make_up import make_up_job
from slimjobs.deploy.cli.jobs.schedule.job_make_up_requests import RemoteSchedule
from slimjobs.testing import Simulation
from tests.deploy.cli.support.commands import in_process
from tests.support.jobs import ENDLESS
from tests.support.nodes import SLIMJOBS, node
from tests.support.processes import environment

pytestmark = pytest.mark.slow

JOB = {"Command": ["work"], "BackoffLimit": 0}
JOBS = {
    **dict.fromkeys(("report", "asked", "shared", "item", "roles", "zones", "later", "east", "west", "young"), JOB),
    "flaky": {"Command": ["work"], "Requeue": {"Times": 1, "DelaySeconds": 600}},
    "killed": {**JOB, "MaxQueuedJobs": 35},
    "owing": JOB,
    "slow": JOB,
    "all": {"GroupOf": ["item"]},
}
DAY = timedelta(days=1)


@pytest.fixture(scope="module")
def service():
    """It keeps no idempotency keys, as if all had expired."""
    settings = {"SlimFaas__MaxIdempotencyKeys": 0}
    with Simulation({"Configurations": JOBS}, settings=settings, tokens={"ops": "operate", "eye": "read"}) as running:
        yield running


@pytest.fixture
def command(service, monkeypatch, capfd):
    return in_process(service.url, monkeypatch, capfd)


def add(service, job, expression="0 3 * * *", **keys):
    body = {"Schedule": expression, "Paused": True, **keys}
    return f"{job}/{service.client.request('POST', f'/job-schedules/{job}', body).body['Id']}"


def days(schedule, last):
    return f"schedule run {schedule} --from 2029-11-01 --to 2029-11-{last:02}"


def states(printed):
    return [(row["State"], bool(row["QueuedAs"])) for row in map(json.loads, printed.out.splitlines())]


def instants(service, job):
    return [run.raw["ScheduledTimestamp"] for run in service.client.runs(job=job)][::-1]


def test_only_missed_and_failed_times_run_and_a_repetition_runs_nothing(service, command):
    client, schedule = service.client, add(service, "report", ConcurrencyPolicy="Forbid")

    def run(day, of=schedule):
        return command(f"schedule run {of} --for 2029-11-0{day}T03:00").out.strip()

    service.job("report", exit_codes=[0, 1, 1, 0, 1, 1, 0])
    client.wait(run(1))
    client.wait(run(2))
    client.wait(client.retry(client.wait(run(3))))
    failed_again = client.wait(client.retry(client.wait(run(4))))
    client.wait(run(5, of=add(service, "report", Args=["another customer"])))
    client.pause_queue("report")
    client.cancel(run(6))
    client.delete(run(7))
    run(8)
    expected = ["Succeeded", "Failed", "Succeeded", "Failed", "Missed", "Cancelled", "Cancelled", "Unfinished"]
    assert states(command(f"{days(schedule, 8)} --dry-run --json")) == [(each, False) for each in expected]
    out, err = command(f"{days(schedule, 8)} --yes")
    assert "ignore ConcurrencyPolicy Forbid" in err
    assert "slimjobs: 3 runs queued\nslimjobs: to run the cancelled times anyway" in err
    missed, retry, _ = client.runs(job="report", limit=3)
    assert retry.retry_of == failed_again.id
    assert f"2029-11-05T03:00+00:00  missed  queued as {missed.ref}\n2029-11-06T03:00+00:00  cancelled" in out
    assert "slimjobs: 0 runs queued\n" in command(f"{days(schedule, 8)} --yes").err


def test_repeated_for_says_so_and_show_has_the_time(service, command):
    line = f"schedule run {add(service, 'zones')} --for 2029-06-15T03:00"
    first, second = command(line), command(line)
    assert (first.err, second.out) == ("", first.out)
    assert "nothing ran" in second.err
    shown = json.loads(command(f"show {first.out} --json").out)
    assert shown["ScheduledTimestamp"] == datetime.fromisoformat("2029-06-15T03:00Z").timestamp() * 1000
    assert "  scheduled for 2029-06-1" in command(f"show {first.out}").out


@pytest.mark.parametrize(
    ("zone", "expression", "day", "count", "first", "last"),
    [
        ("Europe/Paris", "0 * * * *", "2025-10-26", 25, "00:00+02:00", "23:00+01:00"),
        ("Europe/Paris", "0 * * * *", "2025-03-30", 23, "00:00+01:00", "23:00+02:00"),
        ("Europe/Paris", "30 2 * * *", "2025-10-26", 1, "02:30+02:00", "02:30+02:00"),
        ("America/Havana", "0 0 * * *", "2025-03-09", 1, "01:00-04:00", "01:00-04:00"),
        ("America/Havana", "0 * * * *", "2025-11-02", 25, "00:00-04:00", "23:00-05:00"),
    ],
)
def test_days_are_those_of_the_zone(service, command, zone, expression, day, count, first, last):
    schedule = add(service, "zones", expression, TimeZone=zone)
    times = command(f"schedule run {schedule} --from {day} --to {day} --dry-run").out.split()[::2]
    assert (len(times), times[0], times[-1]) == (count, f"{day}T{first}", f"{day}T{last}")


def test_wrong_periods_are_refused(service, command, monkeypatch):
    monkeypatch.setattr(job_plan, "MAX_TIMES_OF_ONE_SCHEDULE", 30)
    line = f"schedule run {add(service, 'zones')}"
    for flags, message in {
        "--from 2029-11-01": "both --from and --to",
        "--from 2029-11-01 --to 2029-11-01 --for 2029-11-01": "no --for",
        "--from 2029-11-02 --to 2029-11-01": "must not be after",
        "--from 2029-11-01 --to 2029-11-31": "not a valid day",
        "--from 0001-01-01 --to 9999-12-31": "the year must be",
        "--from 2029-11-01 --to 2029-12-01": "begin with --to 2029-11-30",
        "--from 2029-11-01 --to 2029-11-30": "30 runs would be queued; stdin is not a terminal",
        "--dry-run": "needs --from",
    }.items():
        assert message in command(f"{line} {flags}", code=2).err
    assert "no scheduled time in the past" in command(f"{line} --from 2040-01-01 --to 2050-01-01 -y").err


@pytest.mark.parametrize(("answer", "code", "count"), [("\n", 1, 0), ("y\n", 0, 2)])
def test_a_terminal_is_asked(service, command, monkeypatch, answer, code, count):
    keyboard, schedule = io.StringIO(answer), add(service, "asked")
    keyboard.isatty = lambda: True
    monkeypatch.setattr("sys.stdin", keyboard)
    assert "Queue 2 runs? [y/N]" in command(days(schedule, 2), code=code).err
    assert len(list(service.client.runs(schedule=schedule.split("/")[1]))) == count


def test_requeued_run_is_retried_after_its_last_try(service, command):
    service.job("flaky", exit_codes=[1], takes=1)
    line = f"{days(add(service, 'flaky'), 1)} -y --json"
    first = json.loads(command(line).out)["QueuedAs"]
    service.advance(60)
    assert states(command(line)) == [("Unfinished", False)]
    last = service.client.wait(first)
    assert service.client.get(json.loads(command(line).out)["QueuedAs"]).retry_of == last.id != first


def test_group_is_retried_and_its_items_count_for_no_schedule(service, command):
    service.job("item", exit_codes=[1, 0])
    line = f"{days(add(service, 'all'), 1)} -y --json"
    for expected in (("Missed", True), ("Failed", True), ("Succeeded", False)):
        assert states(command(line)) == [expected]
        service.advance(600)
    assert states(command(f"{days(add(service, 'item'), 1)} -y --json")) == [("Missed", True)]


def test_callers_with_the_same_plan_start_each_run_once(service, command):
    service.job("shared", exit_codes=[1])
    schedule = add(service, "shared")
    command(f"{days(schedule, 5)} -y")
    service.advance(3600)
    clients = service.client, Client(service.url, token=service.tokens["ops"]), service.client
    callers = [RemoteSchedule(client, *schedule.split("/")) for client in clients]
    plans = [job_plan.plan_schedule(each, date(2029, 11, 1), date(2029, 12, 15)) for each in callers]

    def work(number):
        return [outcome for _, outcome in make_up_job(callers[number], plans[number])]

    with ThreadPoolExecutor() as pool:
        one, other = pool.map(work, (0, 1))
    outcomes = [*one, *other, *work(2)]  # by now, the ledger has forgotten the first instants
    assert [each.error for each in outcomes if each.error] == []
    assert sum(each.new_run is not None for each in outcomes) == 45
    assert instants(service, "shared")[5:] == [each.planned.instant for each in plans[0].open_times]


def test_repetition_continues_after_a_kill_a_lost_response_and_a_full_queue(service, command):
    service.job("killed", takes=1)
    line = f"{days(add(service, 'killed', '0 * * * *'), 2)} -y"
    service.lose_responses(1)
    assert "504" in command(line, code=1).err
    arguments = [*SLIMJOBS, *line.split(), "--url", service.url]
    with subprocess.Popen(arguments, env=environment({}), stdout=subprocess.PIPE) as process:
        assert any(b"queued as" in each for each in process.stdout)
        process.kill()
    assert "MaxQueuedJobs" in command(line, code=1).err
    service.advance(5)
    assert "before this error; repeat the command" in command(line, code=1).err
    service.advance(60)
    command(line)
    found = instants(service, "killed")
    assert found == [found[0] + hour * 3_600_000 for hour in range(48)]


@pytest.mark.parametrize(
    ("job", "expression", "zone"),
    [("later", "15 3 * * *", "UTC"), ("east", "0 3 * * *", "Asia/Tokyo"), ("west", "0 3 * * *", "America/Denver")],
)
def test_moved_schedule_does_not_repeat_successful_days(service, command, job, expression, zone):
    service.job(job, exit_codes=[0, 1, 0])
    command(f"{days(former := add(service, job), 3)} -y")
    service.advance(600)
    command(f"schedule remove {former}")
    schedule = add(service, job, expression, TimeZone=zone)
    only_second_day = command(f"schedule run {schedule} --from 2029-11-02 --to 2029-11-02 --dry-run --json")
    assert states(only_second_day) == [("Missed", False)]
    printed = command(f"{days(schedule, 4)} -y --json", code=1)
    assert states(printed) == [("Unknown", False), ("Missed", True)] * 2
    assert printed.err.splitlines()[-2].endswith("the same day, week or month; to run one anyway, use --for")
    time = command(f"{days(schedule, 1)} -y", code=1).out.split()[0]
    service.client.wait(command(f"schedule run {schedule} --for {time}").out.strip())
    assert states(command(f"{days(schedule, 1)} -y --json")) == [("Succeeded", False)]


def test_times_before_the_job_had_its_name_get_a_warning(service, command, monkeypatch):
    line = f"schedule run {add(service, 'young')} --dry-run --to 2030-01-01 --from"
    service.advance(DAY)
    monkeypatch.setenv("SLIMJOBS_TOKEN", service.tokens["ops"])
    assert "2 times before that may have run under another name" in command(f"{line} 2029-12-30").err
    assert "another name" not in command(f"{line} 2030-01-01").err


def test_readers_can_only_make_a_dry_run(service, command, monkeypatch):
    line = days(add(service, "roles"), 2)
    monkeypatch.setenv("SLIMJOBS_TOKEN", service.tokens["eye"])
    assert "2 missed" in command(f"{line} --dry-run").err
    assert "operate" in command(f"{line} -y", code=1).err
    assert instants(service, "roles") == []


@pytest.mark.parametrize("is_owed", [True, False])
def test_edited_schedule_repeats_only_failures_and_dropped_history_nothing(is_owed, monkeypatch, capfd):
    def configuration(argument):
        schedule = {"Schedule": "0 3 * * *", "Args": [argument]}
        return {"Configurations": {"report": JOB}, "Schedules": {"report": [schedule]}}

    with Simulation(configuration("old"), settings={"SlimData__RetentionDays": 5}) as service:
        command = in_process(service.url, monkeypatch, capfd)
        service.job("report", exit_codes=[0, 1, 1, 0])
        service.advance(3 * DAY)
        service.reload(configuration("new"))
        [schedule] = service.client.request("GET", "/job-schedules/report").body
        line = f"schedule run report/{schedule['Id']} --from 2030-01-01 --to 2030-01-04 -y --json"
        if not is_owed:
            command("dismiss report")
        assert states(command(f"{line} --include-unknown" if is_owed else line)) == [
            ("Succeeded", False),
            ("Missed", True),
            ("Missed", True),
        ]
        service.advance(DAY)
        assert states(command(line)) == [("Succeeded", False)] * 4
        assert list(next(service.client.runs()).args) == ["new"]
        service.advance(10 * DAY)
        printed = command(line, code=1)
        assert states(printed) == [("Unknown", False)] * 4
        assert "left out 4 times that may have run already: the history begins at" in printed.err


def test_restore_is_named_and_a_run_that_it_gave_up_is_not_repeated(tmp_path, monkeypatch, capfd):
    jobs = {"report": {"Command": ENDLESS}}
    with node(tmp_path / "lost", jobs) as lost:
        command = in_process(lost.url, monkeypatch, capfd)
        line = f"schedule run {add(lost, 'report')} -y --json --from 2024-11-01 --to"
        out, err = command(f"{line} 2024-11-01")
        assert "backup" not in err
        lost.until_status("report", json.loads(out)["QueuedAs"], "Running")
        command(f"cluster backup {tmp_path}/backup")
    command(f"cluster recover --from {tmp_path}/backup --directory {tmp_path}/new --node-name a")
    (tokens := tmp_path / "tokens").write_text(f"ops:{(token := secrets.token_hex(32))} operate report\n")
    with node(tmp_path / "new", jobs, SlimData__Name="a", SlimFaas__AccessTokenFile=str(tokens)) as restored:
        command = in_process(restored.url, monkeypatch, capfd)
        assert "may have run in the former cluster" in command(f"{line} 2024-11-02 --dry-run", code=1).err
        monkeypatch.setenv("SLIMJOBS_TOKEN", token)
        printed = command(f"{line} 2024-11-02", code=1)
        [change] = Client(restored.url, token=token).request("GET", "/changes?kind=Cluster").body
    assert (change["Action"], change["Fields"], change["Caller"]) == ("Restored", [], None)
    assert states(printed) == [("Unknown", False), ("Missed", True)]
    assert "1 time may have run in the former cluster" in printed.err
    assert "left out 1 run that may have succeeded" in printed.err
    assert "the history begins" not in printed.err


def test_day_that_may_have_run_before_a_restore_runs_only_on_request_and_its_success_ends_the_fault(
    tmp_path, monkeypatch, capfd
):
    with node(tmp_path / "lost", {"report": {"Command": ENDLESS, "CatchUpSeconds": 86_400}}) as lost:
        command = in_process(lost.url, monkeypatch, capfd)
        schedule = add(lost, "report", "0 0 29 2 *", Paused=False)
        line = f"schedule run {schedule} -y --json --from 2024-02-29 --to 2024-02-29"
        run = json.loads(command(line).out)["QueuedAs"]
        lost.until_status("report", run, "Running")
        command(f"cluster backup {tmp_path}/backup")
    command(f"cluster recover --from {tmp_path}/backup --directory {tmp_path}/new --node-name a")
    jobs = {"report": {"Command": ["true"], "CatchUpSeconds": 86_400}}
    with node(tmp_path / "new", jobs, SlimData__Name="a") as restored:
        command = in_process(restored.url, monkeypatch, capfd)
        status = command("status", code=1).out
        assert "its work may have run before a restore" in status
        assert "slimjobs retry" not in status
        assert "--from" not in status
        assert "it may have finished before the restore; if not: slimjobs retry" in command(f"show {run}").out
        printed = command(line, code=1)
        assert states(printed) == [("Unknown", False)]
        assert "add --include-unknown" in printed.err
        restored.until_status("report", json.loads(command(f"{line} --include-unknown").out)["QueuedAs"], "Succeeded")
        command("status")


def test_plain_run_names_the_owed_time_until_it_is_dismissed(service, command):
    service.job("owing", exit_codes=[1, 1, 1])
    schedule = add(service, "owing", "* * * * *", Paused=False)
    assert command(f"schedule run {schedule}").err == ""
    service.advance(timedelta(minutes=1))
    command(f"schedule pause {schedule}")
    [failed] = [run for run in service.client.runs(job="owing") if "ScheduledTimestamp" in run.raw]
    assert not service.client.wait(failed).succeeded
    plain = command(f"schedule run {schedule}")
    assert f"would run it again. If the job needs the time, use 'slimjobs retry owing/{failed.id}'" in plain.err
    assert not service.client.wait(plain.out.strip()).succeeded

    def failures():
        return [each for each in service.client.attention() if (each.job, each.kind) == ("owing", "RunFailed")]

    assert failures()
    assert command("dismiss owing").out == "the missing work of owing is dismissed: 2 items\n"
    assert (failures(), command(f"schedule run {schedule}").err) == ([], "")
    assert "queue owing: Dismissed by " in command("changes owing").out
    assert "did you mean 'owing'?" in command("dismiss owng", 1).err


def test_plain_run_names_the_make_up_of_a_skipped_time(service, command):
    service.job("slow", takes=600)
    schedule = add(service, "slow", "* * * * *", Paused=False, ConcurrencyPolicy="Forbid")
    service.advance(timedelta(minutes=2))
    command(f"schedule pause {schedule}")
    advice = command(f"schedule run {schedule}").err.split("'slimjobs ")[1].removesuffix("' instead\n")
    assert command(advice).err == ""
    made_up, plain, fired = (run.raw.get("ScheduledTimestamp") for run in service.client.runs(job="slow"))
    assert (made_up - fired, plain) == (60_000, None)
