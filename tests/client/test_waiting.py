"""The status of work, and many callers that wait through one client."""

import math
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import pytest

from slimjobs.client import Client, Conflict, InvalidArgument, NotFound, RunRef, WaitTimeout
from slimjobs.client.blocking.pool import MAX_TURNS
from slimjobs.client.blocking.waiters import MAX_IDS, OWN_POLLS
from slimjobs.client.transport import INDEX_HEADER
from slimjobs.testing import Simulation
from tests.client.support.proxy import recording_proxy
from tests.client.support.relay import foreign, problem
from tests.support.jobs import held_command
from tests.support.nodes import node
from tests.support.processes import until
from tests.timing import HANG_SECONDS

EXIT = {"Command": ["sh", "-c", "exit $0"], "BackoffLimit": 0, "NumberParallelJob": 4, "TtlSecondsAfterFinished": 3600}
JOBS = {
    "exit": EXIT,
    "requeued": {"Command": EXIT["Command"], "Requeue": {"Times": 1, "DelaySeconds": 1}},
    "held": {"Command": held_command('hold "$1"'), "NumberParallelJob": 2},
    "batch": {"GroupOf": ["held"]},
}
LATER = timedelta(days=1)
EMPTY_LIST = f"HTTP/1.1 200 X\r\nContent-Type: application/json\r\n{INDEX_HEADER}: 1\r\nContent-Length: 2\r\n\r\n[]"


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("waiting") / "data", JOBS) as running:
        yield running.ready()


@pytest.fixture
def proxy(served):
    with recording_proxy(served) as running:
        yield running


@pytest.fixture
def pool(served, proxy):
    """Threads for waits without a timeout, since the last read before a timeout would hide a lost wake-up."""
    with ThreadPoolExecutor(300) as threads:
        yield threads
        served.client.cancel_runs(status=["Queued", "Running"])


@pytest.fixture
def sharing(connect, proxy, set_constant):
    """A client whose callers all share the poll."""
    set_constant("waiters.OWN_POLLS", 0)
    client = connect(proxy.url)
    client.pools()  # it learns that this is no simulation
    proxy.requests.clear()
    return client


def delayed(served, count):
    """Runs that wait until they are started. Each exits with its position in the list."""
    not_before = (datetime.now(UTC) + LATER).isoformat()
    batch = [{"Name": "exit", "Args": [str(code)], "NotBefore": not_before} for code in range(count)]
    return [RunRef("exit", each["Id"]) for each in served.client.request("POST", "/jobs", batch).body]


def start_and_check(served, runs, waits):
    for run in runs:
        served.client.start(run)
    assert [each.result(HANG_SECONDS).exit_code for each in waits] == list(range(len(runs)))


def test_status_and_a_retry_that_is_not_doubled(connect, served):
    client = connect(served.url)
    run = client.trigger("exit", [3], not_before=LATER)
    waiting = client.status(run.id, wait=0.01)
    assert (waiting.status, waiting.has_ended, waiting.exit_code) == ("Queued", False, None)
    client.start(run)
    ended = client.status(run, wait=timedelta(minutes=1))
    assert (ended.id, ended.has_ended, ended.succeeded, ended.exit_code, ended.tries) == (run.id, True, False, 3, 1)
    retry = client.retry(run)
    assert retry.id == client.status(run).retried_as
    with pytest.raises(Conflict) as refused:
        client.retry(run)
    assert refused.value.problem["RetriedAs"] == retry.id
    assert client.retry(run, skip_retried=False).id != retry.id
    for unknown in ("a" * 16, "no-id", f"held/{run.id}"):
        with pytest.raises(NotFound):
            client.status(unknown, wait=1)
    with pytest.raises(InvalidArgument, match="wait must be from 0 to 60"):
        client.status(run, wait=61)


def test_lone_caller_polls_its_own_run(connect, proxy):
    client = connect(proxy.url)
    for _ in range(OWN_POLLS + 1):
        assert client.wait(client.trigger("exit", [0])).succeeded
    assert {each.target.split("/")[1] for each in proxy.requests} == {"job"}


def test_shared_wait_returns_what_a_lone_one_does(sharing, served, proxy, pool):
    runs = delayed(served, 1)
    waiting = pool.submit(sharing.wait, runs[0])
    proxy.until_listed(1)
    start_and_check(served, runs, [waiting])
    assert waiting.result().definition == served.get(f"/job/{runs[0]}")["Definition"]
    assert [each.target for each in proxy.requests if not each.listed_ids] == [f"/job/{runs[0]}"]


@pytest.mark.slow
def test_shared_wait_for_a_wrong_run_is_refused(sharing, served, proxy, pool):
    [run] = delayed(served, 1)
    for wrong in (f"held/{run.id}", f"exit/{'a' * 16}", "exit/no id,é"):
        assert isinstance(pool.submit(sharing.wait, wrong).exception(HANG_SECONDS), NotFound)
    assert proxy.until_listed(2) == {run.id, "a" * 16}


@pytest.mark.slow
def test_hundreds_wait_over_a_few_connections(connect, served, proxy, pool, set_constant):
    set_constant("pool.TURN_SECONDS", math.inf)
    set_constant("pool.IDLE_SECONDS", math.inf)
    client, runs = connect(proxy.url), delayed(served, 250)
    waits = [pool.submit(client.wait, run) for run in runs]
    proxy.until_listed(len(runs) - OWN_POLLS)
    start_and_check(served, runs[:10], waits[:10])
    served.client.cancel_runs(job="exit")
    assert [each.result(HANG_SECONDS).ref for each in waits] == runs
    assert len(set(proxy.connections)) <= MAX_TURNS + 2 * OWN_POLLS + 1
    assert max(len(each.listed_ids) for each in proxy.requests) == MAX_IDS


@pytest.mark.slow
def test_new_caller_does_not_wait_for_the_shared_poll(connect, served, proxy, pool, set_constant):
    client, released = connect(proxy.url, timeout=2 * HANG_SECONDS), threading.Event()

    def hold(request):
        if request.listed_ids:
            released.wait(2 * HANG_SECONDS)

    proxy.replace = hold
    new, *others = delayed(served, OWN_POLLS + 2)
    for run in others:
        pool.submit(client.wait, run)
    proxy.until_listed(1)
    set_constant("waiters.SHORT_POLL_SECONDS", HANG_SECONDS)
    set_constant("watch.SHORT_POLL_SECONDS", HANG_SECONDS)
    waiting = pool.submit(client.wait, new)
    until(lambda: any(f"{new}?wait=" in each.target for each in proxy.requests), "it polls its own run")
    start_and_check(served, [new], [waiting])
    set_constant("waiters.SHORT_POLL_SECONDS", 1)
    released.set()


@pytest.mark.slow
def test_shared_wait_follows_tries_and_ends_at_deletion(sharing, served, proxy, pool):
    flaky, [deleted] = served.client.trigger("requeued", [7], not_before=LATER), delayed(served, 1)
    waits = [pool.submit(sharing.wait, run) for run in (flaky, deleted, deleted)]
    status = pool.submit(sharing.status, flaky, wait=60)
    proxy.until_listed(2)
    served.client.start(flaky)
    served.client.delete(deleted)
    last, *others = (each.result(HANG_SECONDS) for each in waits)
    assert (last.requeues, last.exit_code, [each.status for each in others]) == (1, 7, ["Deleted"] * 2)
    assert (status.result().current_id, status.result().has_ended) == (last.id, True)


@pytest.mark.slow
def test_shared_wait_reports_each_status_once_and_progress(sharing, served, proxy, pool, held, set_constant):
    set_constant("watch.REPORT_SECONDS", 2 * HANG_SECONDS)
    statuses, counts = [], []
    run = served.client.trigger("held", [held.argument, "one"], not_before=LATER)
    waiting = pool.submit(sharing.wait, run, on_status=lambda state: statuses.append(state.status))
    until(lambda: sum(bool(each.listed_ids) for each in proxy.requests) > 1, "a poll has passed without news")
    served.client.start(run)
    until(lambda: "Running" in statuses, "the start is reported")
    held.release("one")
    assert waiting.result(HANG_SECONDS).succeeded
    assert [each for each in statuses if each != "Pending"] == ["Queued", "Running"]

    group = served.client.trigger("batch", items=[[held.argument, "one"], [held.argument, "two"]])
    waiting = pool.submit(sharing.wait, group, on_progress=lambda progress: counts.append(progress.ended))
    until(lambda: counts.count(1) > 1, "the first item's end is reported again")
    held.release("two")
    assert (waiting.result(HANG_SECONDS).succeeded, counts[-1]) == (True, 2)


@pytest.mark.slow
def test_timeout_ends_only_its_own_wait(sharing, served, proxy, pool):
    patient, hasty = delayed(served, 2)
    polling = pool.submit(sharing.wait, hasty, 2)
    until(lambda: proxy.requests or polling.done(), "the first caller polls")
    waiting = pool.submit(sharing.wait, patient)
    assert isinstance(polling.exception(HANG_SECONDS), WaitTimeout)
    with pytest.raises(WaitTimeout):
        sharing.wait(hasty, 0.2)
    start_and_check(served, [patient], [waiting])


@pytest.mark.slow
def test_another_thread_takes_over_from_an_interrupted_one(served, proxy, pool, set_constant):
    set_constant("waiters.OWN_POLLS", 0)
    interrupts = []

    def token():
        if interrupts:
            raise interrupts.pop()
        return ""

    client, (other, first) = Client(proxy.url, token=token), delayed(served, 2)
    polling = pool.submit(client.wait, first)
    proxy.until_listed(1)
    waiting = pool.submit(client.wait, other)
    proxy.until_listed(2)
    interrupts.append(KeyboardInterrupt())
    assert isinstance(polling.exception(HANG_SECONDS), KeyboardInterrupt)
    start_and_check(served, [other], [waiting])


@pytest.mark.slow
@pytest.mark.parametrize(
    "response", [problem(503, "unavailable"), foreign(403), EMPTY_LIST.encode()], ids=["no-history", "proxy", "gap"]
)
def test_waits_end_without_the_list_of_statuses(sharing, served, proxy, pool, response, set_constant):
    set_constant("waiters.READS_PER_FAILURE", 2)
    proxy.replace = lambda request: response if request.listed_ids else None
    for run in delayed(served, 2):  # these never end, and must not keep the others from their reads
        pool.submit(sharing.wait, run)
    proxy.until_listed(1)
    runs = delayed(served, 3)
    start_and_check(served, runs, [pool.submit(sharing.wait, run) for run in runs])


@pytest.mark.slow
@pytest.mark.parametrize("refusal", [foreign(414), problem(503, "unavailable")], ids=["proxy", "node"])
def test_list_that_is_too_large_is_split(sharing, served, proxy, pool, refusal, set_constant):
    set_constant("waiters.READS_PER_FAILURE", 0)
    proxy.replace = lambda request: refusal if len(request.listed_ids) > 3 else None
    runs = delayed(served, 12)
    waits = [pool.submit(sharing.wait, run) for run in runs]
    proxy.until_listed(len(runs))
    start_and_check(served, runs, waits)
    assert [each.target for each in proxy.requests if "?wait=" in each.target] == []


@pytest.mark.slow
def test_each_caller_polls_alone_if_a_proxy_forbids_the_shared_poll(connect, tmp_path, pool):
    with node(tmp_path / "data", JOBS) as served, recording_proxy(served) as proxy:
        proxy.replace = lambda request: foreign(403) if request.listed_ids else None
        client, runs = connect(proxy.url), delayed(served, 12)
        waits = [pool.submit(client.wait, run, HANG_SECONDS) for run in runs]
        long_polls = {f"/job/{run}?wait=10.000" for run in runs}
        until(lambda: long_polls <= {each.target for each in proxy.requests}, "each has its own long poll")
        start_and_check(served, runs, waits)


@pytest.mark.slow
@pytest.mark.parametrize("timeouts", [False, True])
def test_simulation_gets_no_shared_poll_and_stops_at_the_last_end(connect, pool, timeouts):
    with Simulation({"Configurations": {"work": {"Command": ["work"]}}}, timeouts=timeouts) as simulation:
        client = connect(simulation.url)
        runs = [client.trigger("work") for _ in range(40)]
        ends = [each.finished_at for each in pool.map(client.wait, runs)]
        assert simulation.now == max(ends)
        assert b'route="/runs/status"' not in b"".join(client.stream("/metrics"))
