"""`hold_time` and `step`, with real callers of every kind."""

import asyncio
import json
import os
import signal
import socket
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import timedelta
from random import Random
from urllib.parse import urlsplit

import pytest
import trio

from slimjobs.client import AsyncClient, Client, Conflict, ServiceUnreachable, WaitTimeout
from slimjobs.testing import AttemptOutcome, Simulation, SimulationError
from tests.support.builds import CURRENT, LAST_CODE, extract_release
from tests.support.nodes import started
from tests.support.processes import descendants
from tests.timing import HANG_SECONDS

pytestmark = pytest.mark.slow

JOB = {"Command": ["true"], "NumberParallelJob": 50, "BackoffLimit": 0}
JOBS = {
    "Configurations": {
        "task": JOB,
        "last": JOB,
        "flaky": {**JOB, "BackoffLimit": 1},
        "batch": {"GroupOf": ["task"]},
    }
}
PIPELINES = ([10, 10], [4, 3, 13], [10, 25, 1])
"""The seconds of each run. Some end at the same instant, one needs several polls, and one pipeline ends later."""

PIPELINE_ENDS = [[10, 20], [4, 7, 20], [10, 35, 36]]


def held_simulation(**options):
    """An attempt of `task` or `last` takes as many seconds as its argument says."""
    simulation = Simulation(JOBS, hold_time=True, **options)
    for job in "task", "last":
        simulation.job(job, behaviour=lambda attempt: AttemptOutcome(int(attempt.args[0])))
    return simulation


@pytest.fixture(scope="module")
def shared():
    with held_simulation() as simulation:
        yield simulation


@pytest.fixture
def simulation(shared):
    yield shared
    for job in "task", "flaky":
        shared.client.cancel_runs(job=job)
    shared.advance(60)  # ends the waits of callers that have left


@pytest.fixture
def pool():
    with ThreadPoolExecutor(50) as executor:
        yield executor


def result(future):
    return future.result(HANG_SECONDS)


def seconds_since(began, simulation):
    return (simulation.now - began).total_seconds()


def step_for(simulation, seconds, waiting=1):
    """Step until exactly this much time has passed."""
    end = simulation.now + timedelta(seconds=seconds)
    while simulation.now < end:
        simulation.step(waiting)
    assert simulation.now == end


def plain_request(simulation, method, path):
    request = urllib.request.Request(simulation.url + path, b"" if method == "POST" else None, method=method)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=HANG_SECONDS) as response:
        return json.load(response)


def wait_until_held(simulation, waiting):
    """Returns when this many other requests are held. One more request takes the step, which lasts a millisecond."""
    run = simulation.client.trigger("task", ["1"])
    with ThreadPoolExecutor(1) as pool:
        future = pool.submit(plain_request, simulation, "GET", f"/runs/{run.id}/status?wait=0.001")
        simulation.step(waiting + 1)
        assert not result(future)["HasEnded"]


# Pipelines ------------------------------------------------------------------------------------------------------------


def stages(durations):
    return zip(["task"] * (len(durations) - 1) + ["last"], map(str, durations), strict=True)


def pipeline(url, durations, random):
    client, ends = Client(url), []
    for job, seconds in stages(durations):
        time.sleep(random.uniform(0, 0.03))
        run = client.trigger(job, [seconds])
        time.sleep(random.uniform(0, 0.03))
        ends.append(client.wait(run).finished_at)
    return ends


async def async_pipeline(client, durations):
    return [(await client.wait(await client.trigger(job, [seconds]))).finished_at for job, seconds in stages(durations)]


def unfinished_pipelines(simulation, began):
    runs = simulation.client.runs(job="last", since=began)
    return len(PIPELINES) - sum(run.has_ended and run.finished_at > began for run in runs)


def as_seconds(ends, began):
    return [[(end - began).total_seconds() for end in each] for each in ends]


def test_three_pipelines_with_random_pauses_give_the_same_times_in_50_rounds(simulation, pool):
    rounds = []
    for _ in range(50):
        began, stops = simulation.now, []
        futures = [pool.submit(pipeline, simulation.url, durations, Random()) for durations in PIPELINES]
        while waiting := unfinished_pipelines(simulation, began):
            simulation.step(waiting=waiting)
            stops.append(seconds_since(began, simulation))
        rounds.append((as_seconds(map(result, futures), began), stops))
    assert rounds == [(PIPELINE_ENDS, [4, 7, 10, 17, 20, 30, 35, 36])] * 50


def test_pipelines_in_asyncio(simulation):
    async def main():
        async with AsyncClient(simulation.url) as client:
            ends = asyncio.gather(*(async_pipeline(client, durations) for durations in PIPELINES))
            while waiting := unfinished_pipelines(simulation, began):
                await asyncio.to_thread(simulation.step, waiting)
            return await ends

    began = simulation.now
    assert as_seconds(asyncio.run(main()), began) == PIPELINE_ENDS


def test_pipelines_in_trio(simulation):
    async def collect(client, number):
        ends[number] = await async_pipeline(client, PIPELINES[number])

    async def main():
        async with AsyncClient(simulation.url) as client, trio.open_nursery() as nursery:
            for number in range(len(PIPELINES)):
                nursery.start_soon(collect, client, number)
            while waiting := unfinished_pipelines(simulation, began):
                await trio.to_thread.run_sync(simulation.step, waiting)

    began, ends = simulation.now, [None] * len(PIPELINES)
    trio.run(main)
    assert as_seconds(ends, began) == PIPELINE_ENDS


def test_many_callers_share_a_client_without_waiting_for_turns(simulation, pool, monkeypatch):
    monkeypatch.setattr("slimjobs.client.blocking.pool.TURN_SECONDS", 2 * HANG_SECONDS)
    client = Client(simulation.url)
    futures = [pool.submit(lambda: client.wait(client.trigger("task", ["15"]))) for _ in range(40)]
    step_for(simulation, 15, waiting=40)
    assert {result(each).finished_at for each in futures} == {simulation.now}


# Ways to wait ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("path", ["/job/task/{}?wait=30", "/runs/{}/status?wait=30", "/runs/status?id={}&wait=30"])
@pytest.mark.parametrize(("takes", "waited", "status"), [(12, 12, "Succeeded"), (99, 30, "Running")])
def test_plain_poll_takes_one_step(simulation, pool, path, takes, waited, status):
    began, run = simulation.now, simulation.client.trigger("task", [str(takes)])
    future = pool.submit(plain_request, simulation, "GET", path.format(run.id))
    simulation.step(1)
    body = result(future)
    assert seconds_since(began, simulation) == waited
    assert (body[0] if isinstance(body, list) else body)["Status"] == status


@pytest.mark.parametrize(("wait", "waited", "status"), [(60, 25, "Succeeded"), (22, 22, "Running")])
def test_waiting_trigger_takes_one_step_although_its_run_starts_in_between(simulation, pool, wait, waited, status):
    began = simulation.now
    simulation.client.pause_queue("task", until=timedelta(seconds=20))
    future = pool.submit(Client(simulation.url).request, "POST", f"/job/task?wait={wait}", {"Args": ["5"]})
    simulation.step(1)
    assert seconds_since(began, simulation) == waited
    assert result(future).body["Status"] == status


def test_timeout_counts_in_virtual_time_across_requests(simulation, pool):
    future = pool.submit(Client(simulation.url).wait, simulation.client.trigger("task", ["35"]), timeout=34)
    step_for(simulation, 34)
    with pytest.raises(WaitTimeout):
        result(future)


def test_status_with_progress(simulation, pool):
    simulation.job("flaky", takes=99, output="40%\n")
    run = simulation.client.trigger("flaky")
    future = pool.submit(simulation.client.status, run, wait=25, progress=True)
    step_for(simulation, 25)
    assert result(future).percent == 40


def test_wait_for_several_runs_is_one_caller(simulation, pool):
    runs = [simulation.client.trigger("task", [seconds]) for seconds in ("12", "3", "27")]
    future = pool.submit(simulation.client.wait_all, runs)
    step_for(simulation, 27)
    assert all(run.succeeded for run in result(future))


def test_group_reports_its_progress(simulation, pool):
    seen = []
    group = simulation.client.trigger("batch", items=[{"Name": "task", "Args": [each]} for each in ("2", "4")])
    future = pool.submit(simulation.client.wait, group, on_progress=lambda counts: seen.append(counts.succeeded))
    step_for(simulation, 4)
    assert result(future).succeeded
    assert seen == [0, 0, 1, 1, 2]


def test_follower_of_output_gets_each_attempt_at_its_start(simulation, pool):
    simulation.job("flaky", takes=3, exit_codes=[1, 0], output="hello\n")
    began, run = simulation.now, simulation.client.trigger("flaky")
    blocks = simulation.client.follow_logs(run)
    future = pool.submit(lambda: [(block, seconds_since(began, simulation)) for block in blocks])
    step_for(simulation, 16)
    assert result(future) == [(b"hello\n", 0), (b"hello\n", 13)]


def test_follower_of_events_does_not_count_and_gets_the_events_of_a_step(simulation, pool):
    began, run = simulation.now, simulation.client.trigger("task", ["5"])
    with closing(simulation.client.events(run=run, follow=True, start=1)) as events:
        assert next(events).type == "RunEnqueued"
        step = pool.submit(simulation.step, 1)
        assert simulation.now == began
        assert simulation.client.wait(run).succeeded
        result(step)
        assert "RunSucceeded" in (event.type for event in events)


@pytest.mark.parametrize("option", ["--wait", "--logs"])
def test_command_line(simulation, option):
    with started([*CURRENT.program, "run", option, "task", "25"], SLIMJOBS_URL=simulation.url) as command:
        step_for(simulation, 25)
        assert command.wait(HANG_SECONDS) == 0


# During a wait --------------------------------------------------------------------------------------------------------


def test_cancel_during_a_wait_gives_cancelled(simulation, pool):
    client = Client(simulation.url)
    run = client.trigger("task", ["3600"])
    waits = pool.submit(client.wait, run)
    status = pool.submit(client.status, run, wait=60)
    trigger = pool.submit(client.request, "POST", "/job/task?wait=60", {"Args": ["3600"]})
    wait_until_held(simulation, 3)
    began = simulation.now
    assert simulation.client.cancel(run)
    assert result(waits).reason == "Cancelled"
    assert result(status).reason == "Cancelled"
    simulation.client.cancel_runs(job="task")
    assert result(trigger).body["Reason"] == "Cancelled"
    assert simulation.now == began


def test_other_calls_work_while_a_step_waits_for_callers(simulation, pool):
    began = simulation.now
    first = pool.submit(simulation.client.wait, simulation.client.trigger("task", ["9"]))
    wait_until_held(simulation, 1)
    step = pool.submit(simulation.step, 2)
    simulation.reload(JOBS)
    simulation.job("flaky", takes=2)
    simulation.advance(0.999)
    assert seconds_since(began, simulation) == 1
    assert simulation.attempts[-1].job == "task"
    assert not step.done()
    assert simulation.client.wait(simulation.client.trigger("flaky", not_before=timedelta(0))).succeeded
    result(step)
    assert seconds_since(began, simulation) == 3
    simulation.step(1)
    assert result(first).succeeded


def test_advance_answers_each_request_as_of_the_end_of_its_wait(simulation, pool):
    began, run = simulation.now, simulation.client.trigger("task", ["30"])
    futures = [pool.submit(simulation.client.request, "GET", f"/runs/{run.id}/status?wait={wait}") for wait in (20, 60)]
    wait_until_held(simulation, 2)
    simulation.advance(3600)
    early, late = map(result, futures)
    assert early.body["Status"] == "Running"
    assert int(early.headers["X-SlimFaas-Virtual-Time"]) == round(began.timestamp() * 1000) + 20_000
    assert late.body["Status"] == "Succeeded"


def test_wait_outlasts_an_outage(pool):
    with held_simulation(settings={"SlimFaas__Orchestrator": "Kubernetes"}) as simulation:
        simulation.reload({"Configurations": {"task": {"Image": "example/work:1", "NumberParallelJob": 2}}})
        began = simulation.now
        future = pool.submit(Client(simulation.url).wait, simulation.client.trigger("task", ["100"]))
        wait_until_held(simulation, 1)
        simulation.outage(59.999)
        step_for(simulation, 40)
        assert (result(future).finished_at - began).total_seconds() == 100


@pytest.mark.parametrize("line", ["GET /runs/{}/status?wait=2", "POST /job/flaky?wait=2"])
def test_caller_that_has_disconnected_does_not_count(simulation, pool, line):
    simulation.job("flaky", takes=7)
    began, run = simulation.now, simulation.client.trigger("task", ["5"])
    address = urlsplit(simulation.url)
    with socket.create_connection((address.hostname, address.port)) as connection:
        connection.sendall(f"{line.format(run.id)} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n".encode())
        wait_until_held(simulation, 1)
    step = pool.submit(simulation.step, 1)
    assert simulation.client.wait(run).succeeded
    result(step)
    assert seconds_since(began, simulation) == 5


# Errors ---------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("waiting", [0, -1, 1.0, True, "3", None])
def test_bad_number_of_requests(simulation, waiting):
    with pytest.raises(SimulationError, match="waiting must be a whole number, 1 or more"):
        simulation.step(waiting)


@pytest.mark.parametrize("waiting", [201, 10**30])
def test_more_requests_than_connections(simulation, waiting):
    with pytest.raises(SimulationError, match=r"200 connections .* SlimFaas__MaxConnectionsPerAddress"):
        simulation.step(waiting)


REQUEUED = {"Configurations": {"charge": {"Image": "charge", "NumberParallelJob": 5, "Requeue": {"Times": 2}}}}


def seconds_of_tries(order, **options):
    """When the tries of the failing run start, if the callers come in this order. An outage comes in between."""
    with Simulation(REQUEUED, settings={"SlimFaas__Orchestrator": "Kubernetes"}, **options) as simulation:
        simulation.job("charge", behaviour=lambda attempt: AttemptOutcome(7, exit_code=int("flaky" in attempt.args)))
        began = simulation.now
        for caller in order:
            simulation.client.trigger("charge", [caller])
        simulation.advance(10)
        simulation.outage(1)
        simulation.advance(120)
        return [(each.started_at - began).total_seconds() for each in simulation.attempts if "flaky" in each.args]


@pytest.mark.parametrize("order", [("flaky", "good"), ("good", "flaky")])
def test_times_of_tries_do_not_depend_on_the_order_of_the_callers(order):
    assert seconds_of_tries(order, hold_time=True) == [0, 7 + 10, 17 + 7 + 20]


def test_tries_keep_their_jitter_without_hold_time():
    assert seconds_of_tries(("flaky", "good")) != seconds_of_tries(("good", "flaky"))


def test_step_needs_hold_time():
    with pytest.raises(SimulationError, match="hold_time must be True or False"):
        Simulation({}, hold_time=1)
    with Simulation({}, timeouts=True) as simulation, pytest.raises(SimulationError, match="hold_time=True"):
        simulation.step(waiting=1)


def test_step_raises_the_exception_of_a_behaviour(simulation, pool):
    simulation.job("flaky", behaviour=lambda _: simulation.step(1))
    run = simulation.client.trigger("flaky", not_before=timedelta(seconds=5))
    future = pool.submit(plain_request, simulation, "GET", f"/job/flaky/{run.id}?wait=9")
    with pytest.raises(SimulationError, match="must not call the simulation"):
        simulation.step(1)
    result(future)


def test_wait_that_nobody_advances_is_refused_and_not_retried(simulation, pool):
    retries = []
    client = Client(simulation.url, on_retry=retries.append)
    began, run = simulation.now, client.trigger("task", ["5"])
    trigger = pool.submit(client.request, "POST", "/job/task?wait=9", {"Args": ["5"]})
    status = pool.submit(client.status, run, wait=9)
    with pytest.raises(Conflict, match="call step or advance"):
        client.wait(run)
    with pytest.raises(Conflict, match="call step or advance"):
        result(status)
    assert "call step or advance" in result(trigger).body["Warnings"][-1]
    assert retries == []
    assert simulation.now == began


def test_step_and_its_callers_learn_that_others_never_came(simulation, pool):
    retries = []
    began, run = simulation.now, simulation.client.trigger("task", ["5"])
    future = pool.submit(Client(simulation.url, on_retry=retries.append).wait, run)
    message = rf"1 of 2 requests were waiting for a run \(GET /job/task/{run.id}\)"
    with pytest.raises(SimulationError, match=message):
        simulation.step(waiting=2)
    with pytest.raises(Conflict, match=message):
        result(future)
    assert retries == []
    assert simulation.now == began


def test_steps_for_a_run_that_never_starts_end_at_the_horizon(pool):
    with held_simulation(horizon=95) as simulation:
        simulation.client.pause_queue("task")
        began, run = simulation.now, simulation.client.trigger("task", ["5"])
        futures = [pool.submit(Client(simulation.url).wait, run) for _ in range(2)]
        with pytest.raises(SimulationError, match=r"horizon .* still Queued\. Paused"):
            step_for(simulation, 3600, waiting=2)
        assert seconds_since(began, simulation) == 95
        for future in futures:
            with pytest.raises(Conflict, match="horizon"):
                result(future)


def test_closing_ends_held_requests_and_a_step(pool):
    with held_simulation() as simulation:
        run = simulation.client.trigger("task", ["5"])
        waits = [pool.submit(client.wait, run, 9) for client in (Client(simulation.url), simulation.client)]
        wait_until_held(simulation, 2)
        step = pool.submit(simulation.step, 3)
    for future in waits:
        with pytest.raises(Conflict, match="The simulation is closed"):
            result(future)
    with pytest.raises(SimulationError, match="the simulation is closed"):
        result(step)


def test_released_client_does_not_retry_a_refused_wait(tmp_path):
    build = extract_release(tmp_path, release=LAST_CODE)
    assert build.run("run", "--help").returncode == 0  # compiles it, which a step need not wait for
    command = [*build.program, "run", "--wait", "task", "5"]
    with held_simulation() as simulation, started(command, SLIMJOBS_URL=simulation.url) as client:
        wait_until_held(simulation, 1)
        simulation.close()
        _, errors = client.communicate(timeout=HANG_SECONDS)
    assert "The simulation is closed" in errors
    assert "retry" not in errors
    assert client.returncode != 0


def test_killed_child_ends_a_step_and_the_waits_of_its_client(pool):
    earlier = descendants(os.getpid())
    with held_simulation() as simulation:
        [child] = descendants(os.getpid()) - earlier
        wait = pool.submit(simulation.client.wait, simulation.client.trigger("task", ["5"]))
        wait_until_held(simulation, 1)
        step = pool.submit(simulation.step, 2)
        os.kill(child, signal.SIGKILL)
        for future in step, wait:
            with pytest.raises(SimulationError, match="ended with code -9"):
                result(future)


def fail_at_retry(error):
    raise AssertionError("the client has begun to retry") from error


@pytest.mark.parametrize("ending", ["close", "kill"])
def test_clients_do_not_retry_after_the_end_of_the_simulation(ending):
    """Otherwise a test that fails could never join the threads of its callers."""

    async def main():
        async with AsyncClient(simulation.url, on_retry=fail_at_retry) as async_client:
            await async_client.get(run)
            if ending == "kill":
                os.kill(child, signal.SIGKILL)
            else:
                simulation.close()
            with pytest.raises(SimulationError):
                simulation.client.wait(run)
            with pytest.raises(ServiceUnreachable, match="the simulation has ended"):
                await async_client.wait(run)

    earlier = descendants(os.getpid())
    with held_simulation() as simulation:
        [child] = descendants(os.getpid()) - earlier
        client = Client(simulation.url, on_retry=fail_at_retry)
        run = client.trigger("task", ["5"])
        asyncio.run(main())
    with pytest.raises(ServiceUnreachable, match="the simulation has ended"):
        client.wait(run)
    with pytest.raises(ServiceUnreachable, match="the simulation has ended"):
        list(client.follow_logs(run))
    with pytest.raises(ServiceUnreachable, match="the simulation has ended"):
        client.trigger("task", ["5"])


def test_client_still_fails_over_from_another_url_that_refuses(simulation):
    with socket.socket() as not_listening:
        not_listening.bind(("127.0.0.1", 0))
        dead_url = f"http://127.0.0.1:{not_listening.getsockname()[1]}"
        client = Client([simulation.url, dead_url], on_retry=lambda _: None)
        client.current_runs("task")
        simulation.lose_responses(1)
        run = client.trigger("task", ["5"])
    assert [each.id for each in simulation.client.current_runs("task") if not each.has_ended] == [run.id]
