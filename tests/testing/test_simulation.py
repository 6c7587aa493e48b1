"""`Simulation` as a test uses it. Most tests share one, since each start takes a process."""

import inspect
import json
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime, timedelta

import pytest

from slimjobs.client import AccessDenied, Client, ClientError, NotFound, RequestRefused
from slimjobs.testing import Simulation, SimulationError
from tests.support.documents import table

MINUTE, HOUR, DAY = timedelta(minutes=1), timedelta(hours=1), timedelta(days=1)


@pytest.fixture(scope="module")
def shared():
    with Simulation({}, tokens={"shop": "trigger invoice"}, horizon=2 * DAY) as simulation:
        yield simulation


@pytest.fixture
def given(shared):
    """Gives the shared simulation these jobs, at the next midnight."""

    def configure(sections=(), **jobs):
        shared.advance(shared.now.replace(hour=0, minute=0, second=0, microsecond=0) + DAY - shared.now)
        jobs = {name: each if "Image" in each else {"Command": ["false"], **each} for name, each in jobs.items()}
        shared.reload({"Configurations": jobs, **dict(sections)})
        return shared

    yield configure
    shared.reload({})


def attempts_of(simulation, job):
    return [each for each in simulation.attempts if each.job == job]


def test_page_lists_arguments_and_members(shared):
    page = "docs/reference/simulation.md"
    arguments = [row[0].strip("`") for row in table(page, "argument", "default", "meaning")]
    assert ["configuration", *arguments] == list(inspect.signature(Simulation).parameters)
    members = {row[0].strip("`").partition("(")[0] for row in table(page, "member", "meaning")}
    assert members == {name for name in dir(shared) if not name.startswith("_")}


def test_attempts_take_their_time_and_back_off(given):
    simulation = given(flaky={"BackoffLimit": 2, "KeepResult": True})
    simulation.job("Flaky", takes=HOUR, exit_codes=[1, 3, 0], output="one\ntwo\n", result="42")
    began, client = simulation.now, simulation.client
    run = client.wait(client.trigger("flaky", ["x"]))
    assert (run.succeeded, run.result, run.finished_at) == (True, "42", simulation.now)
    found = [
        ((each.started_at - began).seconds, each.exit_code, each.args) for each in attempts_of(simulation, "flaky")
    ]
    assert found == [(0, 1, ("x",)), (3610, 3, ("x",)), (7230, 0, ("x",))]
    assert client.logs(run, tail=1) == "two\n"
    assert b"".join(client.follow_logs(client.trigger("flaky"))) == b"one\ntwo\n"


def test_output_is_stored_for_its_days(given):
    simulation = given(chatty={})
    simulation.job("chatty", output="hello\n")
    began, run = simulation.now, simulation.client.trigger("chatty")
    simulation.advance(6 * DAY)
    timed = b"".join(simulation.client.stream(f"/runs/{run.id}/logs?timestamps=true"))
    assert timed.decode() == f"{began:%Y-%m-%d}T00:00:00.000Z hello\n"
    simulation.advance(2 * DAY)
    with pytest.raises(NotFound):
        simulation.client.logs(run)


def test_deadline_and_cancellation_stop_an_attempt(given):
    simulation = given(slow={"ActiveDeadlineSeconds": 60})
    simulation.job("slow", takes=HOUR)
    client = simulation.client
    assert client.wait(client.trigger("slow")).reason == "DeadlineExceeded"
    assert client.cancel(client.trigger("slow"))
    assert client.delete(client.trigger("slow"))
    found = [((each.finished_at - each.started_at).seconds, each.exit_code) for each in attempts_of(simulation, "slow")]
    assert found == [(60, 143), (0, 143), (0, 143)]


def test_client_and_routes_use_the_virtual_clock(given):
    simulation = given(later={})
    began, client = simulation.now, simulation.client
    assert client.wait(client.trigger("later", not_before=HOUR)).started_at == began + HOUR
    assert len(client.request("GET", "/stats?job=later").body) == 1
    simulation.advance(2 * DAY)
    assert client.request("GET", "/stats?job=later").body == []
    assert [len(list(client.runs(job="later", since=days * DAY))) for days in (1, 3)] == [0, 1]
    assert client.pause_queue("later", until=HOUR).pause.until == simulation.now + HOUR
    preview = client.request("GET", "/schedule-preview?schedule=0+0+*+*+*&count=1").body
    assert f"[{(began + 3 * DAY).timestamp() * 1000:.0f}]" in json.dumps(preview)


def test_response_is_not_reused_after_time_has_moved(given):
    simulation = given(estimated={"TtlSecondsAfterFinished": 3600})
    client = simulation.client
    client.wait_all([client.trigger("estimated") for _ in range(3)])
    simulation.job("estimated", takes=HOUR)
    _, queued = client.trigger("estimated"), client.trigger("estimated")
    assert client.get(queued).estimated_start < simulation.now + MINUTE
    simulation.advance(MINUTE)
    assert client.get(queued).estimated_start >= simulation.now


def test_waiting_trigger_follows_tries_whatever_its_seconds(given):
    simulation = given(tried={"Requeue": {"Times": 2, "DelaySeconds": 600}})
    simulation.job("tried", takes=HOUR, exit_codes=[1, 1, 0])
    assert simulation.client.request("POST", "/job/tried?wait=0.000001", {}).body["Status"] == "Succeeded"
    assert attempts_of(simulation, "tried")[2].finished_at == simulation.now


@pytest.mark.slow
def test_polls_and_streams_do_not_move_the_time(given):
    simulation = given(polled={})
    began, client = simulation.now, simulation.client
    run = client.trigger("polled")
    with closing(client.events(follow=True, start=1, run=run, types=["RunEnqueued", "RunSucceeded"])) as events:
        assert next(events).type == "RunEnqueued"
        assert (client.get(run).status, simulation.now) == ("Running", began)
        simulation.outage(0)
        simulation.advance(11)
        assert next(events).at == simulation.now


def test_threads_wait_side_by_side(given):
    simulation = given(parallel={"NumberParallelJob": 2})
    simulation.job("parallel", takes=HOUR)
    began, runs = simulation.now, [simulation.client.trigger("parallel") for _ in range(6)]
    with ThreadPoolExecutor(6) as pool:
        assert all(run.succeeded for run in pool.map(simulation.client.wait, runs))
    assert simulation.now == began + 3 * HOUR


def test_wait_fails_at_the_horizon_with_the_cause(given):
    simulation = given(stuck={})
    began, client = simulation.now, simulation.client
    client.pause_queue("stuck", reason="migration")
    with pytest.raises(RequestRefused, match=r"horizon.*still Queued\. Paused: .*migration") as refused:
        client.wait(client.trigger("stuck"))
    assert (refused.value.status, simulation.now) == (409, began + 2 * DAY)
    [warning] = client.request("POST", "/job/stuck?wait=1", {}).body["Warnings"]
    assert "migration" in warning
    assert client.cancel_runs(job="stuck") == 2


def test_lost_responses_double_only_work_without_a_key(given):
    simulation = given(once={}, twice={})
    simulation.lose_responses(1)
    simulation.client.trigger("once")
    careless = Client(simulation.url, generate_keys=False)
    simulation.lose_responses(1)
    with pytest.raises(ClientError, match="504"):
        careless.trigger("twice")
    careless.trigger("twice")
    assert [len(list(careless.runs(job=job))) for job in ("once", "twice")] == [1, 2]


def test_token_has_its_role(given):
    simulation = given(invoice={}, payroll={})
    shop = Client(simulation.url, token=simulation.tokens["shop"])
    assert shop.wait(shop.trigger("invoice")).succeeded
    with pytest.raises(AccessDenied):
        shop.trigger("payroll")


def test_images_run_and_dependencies_are_ready(given):
    simulation = given(boxed={"Image": "example/boxed:1", "DependsOn": ["database"]})
    for body in ({}, {"DependsOn": ["cache"]}):
        began, response = simulation.now, simulation.client.request("POST", "/job/boxed?wait=1", body).body
        assert (response["Status"], response.get("Warnings")) == ("Succeeded", None)
        assert simulation.now == began + timedelta(seconds=1)


def test_notification_quotes_the_output(given):
    notify = [{"Webhook": "ops", "On": ["Failed"], "OutputLines": 1}]
    simulation = given({"Webhooks": {"ops": {"UrlVariable": "UNSET"}}}, loud={"BackoffLimit": 0, "Notify": notify})
    simulation.job("loud", exit_codes=[7], output="starting\nno space\n")
    run = simulation.client.wait(simulation.client.trigger("loud"))
    [sent] = simulation.notifications
    assert (sent.webhook, sent.job, sent.at, sent.body["type"]) == ("ops", "loud", run.finished_at, "run.failed")
    assert (sent.body["data"]["ExitCode"], sent.body["data"]["Output"]) == (7, "no space")


def test_outage_kills_processes_and_skips_instants(given):
    schedules = {"Schedules": {"hourly": [{"Schedule": "0 * * * *"}]}}
    simulation = given(schedules, process={}, container={"Image": "example/long:1"}, hourly={})
    began, client = simulation.now, simulation.client
    for job in ("process", "container"):
        simulation.job(job, takes=HOUR)
        client.trigger(job)
    simulation.outage(3 * HOUR + MINUTE)
    assert simulation.now == began + 3 * HOUR + MINUTE
    simulation.advance(2 * HOUR)
    assert [each.exit_code for each in attempts_of(simulation, "process")] == [None, 0]
    assert [each.finished_at for each in attempts_of(simulation, "container")] == [began + HOUR]
    assert all(run.succeeded for job in ("process", "container") for run in client.runs(job=job))
    [skipped] = client.events(job="hourly", types="ScheduleSkipped")
    assert (skipped.raw["Reason"], skipped.raw["Count"]) == ("NoLeader", 2)


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda simulation: simulation.job("improt"), "no job 'improt'; did you mean 'import'"),
        (lambda simulation: simulation.job("import", takes="40m"), "takes must be a timedelta"),
        (lambda simulation: simulation.job("import", takes=(2, 1)), "the shortest and the longest"),
        (lambda simulation: simulation.job("import", exit_codes=[]), "one or more numbers"),
        (lambda simulation: simulation.job("import", exit_codes=1), "exit_codes must be a list"),
        (lambda simulation: simulation.job("import", result={}), "result must be a string"),
        (lambda simulation: simulation.advance(-HOUR), "0 or more"),
        (lambda simulation: simulation.advance(float("nan")), "0 or more"),
        (lambda simulation: simulation.advance(1e30), "the years 2000 to 2199"),
        (lambda simulation: simulation.outage(timedelta.max), "the years 2000 to 2199"),
        (lambda simulation: simulation.lose_responses(-1), "count must be a whole number"),
        (lambda simulation: simulation.reload({"Configurations": {"a": {"Comand": []}}}), "did you mean 'Command'"),
        (lambda simulation: simulation.reload("missing.yaml"), "missing.yaml cannot be read"),
        (lambda _: Simulation(None), "a path or a mapping"),
        (lambda _: Simulation({}, start="tomorrow"), "start must be"),
        (lambda _: Simulation({}, start=datetime(2030, 1, 1, tzinfo=UTC).replace(tzinfo=None)), "with a time zone"),
        (lambda _: Simulation({}, tokens={"shop": ""}), "needs a role"),
    ],
)
def test_wrong_input_is_named_and_changes_nothing(given, call, message):
    simulation = given(**{"import": {}})
    began = simulation.now
    with pytest.raises(SimulationError, match=message):
        call(simulation)
    assert (simulation.now, simulation.client.dry_run("import").queue) == (began, "import")


@pytest.mark.slow
def test_history_ages_in_virtual_time():
    configuration = {"Configurations": {"a": {"Command": ["true"]}}, "Schedules": {"a": [{"Schedule": "0 2 * * *"}]}}
    with Simulation(configuration, settings={"SlimData__RetentionDays": 5}) as simulation:
        first = simulation.client.trigger("a")
        simulation.advance(15 * DAY)
        simulation.outage(HOUR)
        assert len(list(simulation.client.runs(since=5 * DAY))) == 5
        with pytest.raises(NotFound):
            simulation.client.get(first)


def eventful_day(seed, is_polled):
    work = {"Command": ["true"], "Requeue": {"Times": 2}, "TtlSecondsAfterFinished": 0, "OnFailure": ["tell"]}
    jobs = {"work": work, "tell": {"Command": ["true"]}, "batch": {"GroupOf": ["work"]}}
    configuration = {"Configurations": jobs, "Schedules": {"batch": [{"Schedule": "0 * * * *"}]}}
    with Simulation(configuration, seed=seed) as simulation, ThreadPoolExecutor() as pool:
        client, done = simulation.client, threading.Event()

        def poll():
            while is_polled and not done.is_set():
                client.request("GET", "/jobs/status")

        polling = pool.submit(poll)
        try:
            simulation.job("work", takes=(MINUTE, HOUR), exit_codes=[1, 0, 1, 1, 1, 1, 1, 0])
            simulation.lose_responses(1)
            client.wait(client.trigger("batch", items=["a", "b", "c"]))
            simulation.outage(HOUR)
            client.retry_runs(status="Failed")
            simulation.advance(12 * HOUR)
        finally:
            done.set()
        polling.result()
        return simulation.attempts, [(each.cursor, each.at, each.type, each.run_id) for each in client.events()]


@pytest.mark.slow
def test_seed_decides_everything_whoever_polls():
    with ThreadPoolExecutor() as pool:
        first, again, other = pool.map(eventful_day, (1, 1, 2), (False, True, False))
    assert first == again
    assert first[0][0].run_id != other[0][0].run_id
    assert first[0][0].finished_at != other[0][0].finished_at


@pytest.mark.slow
def test_unknown_setting_is_named_in_a_plain_line():
    with pytest.raises(SimulationError, match=r"(?m)^SlimFaas__BackofSeconds"):
        Simulation({}, settings={"SlimFaas__BackofSeconds": "1"})


@pytest.mark.slow
def test_behaviour_of_default_applies_to_the_undeclared_names_without_their_own():
    job = {"Command": ["true"], "BackoffLimit": 0}
    with Simulation({"Configurations": {"Default": job, "declared": job}}) as simulation:
        simulation.job("special", exit_codes=[9])
        simulation.job("Default", exit_codes=[1, 2, 3])
        for name in "thumbs", "declared", "special", "index":
            simulation.client.wait(simulation.client.trigger(name))
        simulation.reload({"Configurations": {"Default": job, "thumbs": job}})
        for name in "thumbs", "declared":
            simulation.client.wait(simulation.client.trigger(name))
        ends = [(each.job, each.exit_code) for each in simulation.attempts]
    assert ends == [("thumbs", 1), ("declared", 0), ("special", 9), ("index", 2), ("thumbs", 0), ("declared", 3)]
