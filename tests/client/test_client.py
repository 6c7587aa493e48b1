"""The Python client against a real node, with a relay that loses its responses."""

import doctest
import importlib
import inspect
import pickle
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime, timedelta
from itertools import islice
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml

import slimjobs.client
from slimjobs.client import (
    Client,
    ClientError,
    Conflict,
    InvalidArgument,
    JobRun,
    LimitReached,
    NotFound,
    RequestInvalid,
    RequestRefused,
    ResponseLost,
    ServiceUnreachable,
    UnexpectedServer,
    WaitTimeout,
)
from slimjobs.client.blocking.base import MAX_KEYED_RETRY_SECONDS
from slimjobs.projections.runs.idempotency_keys import GENERATED_KEY_LIFETIME_MS
from tests.client.support.relay import BAD_GATEWAY, PASS, cut_after, foreign, problem, refuse_with, relay, replace_with
from tests.support.documents import blocks, table
from tests.support.jobs import ENDLESS
from tests.support.nodes import node
from tests.support.ports import free_port
from tests.support.processes import until
from tests.timing import HANG_SECONDS

PAGE = "docs/reference/python-client.md"
DEFINITIONS = {
    **yaml.safe_load(next(blocks(PAGE, "yaml")))["Configurations"],
    "echo": {"Command": ["sh", "-c", 'echo "$0" "$@" $TONE $SLIMFAAS_JOB_PATH']},
    "sleep": {"Command": ENDLESS},
    "imaged": {"Command": ["true"], "Image": "app:1"},
    "many": {"Command": ENDLESS},
    "brief": {"Command": ["sh", "-c", "echo gone; exit 1"], "BackoffLimit": 0},
}


@pytest.fixture(scope="module")
def served(connect, tmp_path_factory):
    """A new node for each kind of client, since the tests count runs."""
    with node(tmp_path_factory.mktemp("client") / "data", DEFINITIONS, SlimFaas__GraceSeconds="1") as running:
        yield running.ready()


@pytest.fixture
def client(connect, served):
    return connect(served.url)


@pytest.fixture
def closed_url():
    return f"http://127.0.0.1:{free_port()}"


def count(client, marker):
    return len(list(client.runs(search=marker)))


def test_documented_examples_run(connect, served, monkeypatch):
    monkeypatch.setattr("slimjobs.client.Client", connect)
    monkeypatch.setenv("SLIMJOBS_URL", served.url)
    examples = doctest.DocTestParser().get_doctest("\n".join(blocks(PAGE, "pycon")), {}, PAGE, PAGE, 0)
    report = []
    result = doctest.DocTestRunner(optionflags=doctest.ELLIPSIS).run(examples, out=report.append)
    assert result.attempted > 25
    assert not result.failed, "".join(report)


def test_page_lists_exceptions_settings_and_attributes():
    exported = {name: getattr(slimjobs.client, name) for name in slimjobs.client.__all__}
    errors = {name for name, each in exported.items() if inspect.isclass(each) and issubclass(each, ClientError)}
    assert {name for name, _ in table(PAGE, "exception", "cause")} == errors
    settings = [name for name, *_ in table(PAGE, "argument", "default", "meaning")]
    assert settings == list(inspect.signature(Client).parameters)
    for name, listed in table(PAGE, "class", "attributes"):
        assert set(re.findall(r"\w+", listed)) == {each for each in vars(exported[name]) if each[0] != "_"}


def test_import_loads_only_the_standard_library():
    code = "import sys; before = {*sys.modules}; import slimjobs.client; print(*sys.modules.keys() - before)"
    loaded = subprocess.run([sys.executable, "-c", code], check=True, capture_output=True, text=True).stdout.split()
    foreign = {name for name in loaded if name.partition(".")[0] not in sys.stdlib_module_names}
    assert {name for name in foreign if not name.startswith("slimjobs.client")} == {"slimjobs"}


def test_runs_of_the_standalone_client_are_accepted(client, tmp_path, monkeypatch):
    (tmp_path / "slimjobs_client").symlink_to(Path(inspect.getfile(Client)).parent)
    monkeypatch.syspath_prepend(tmp_path)
    standalone = importlib.import_module("slimjobs_client").Client(client.url)
    ref = standalone.trigger("greet")
    ended = standalone.wait(ref)
    for run in (ref, ended):
        assert client.wait(run).id == ref.id
        assert [each.id for each in client.runs(ids=run)] == [ref.id]
        with pytest.raises(InvalidArgument, match="a list of runs"):
            client.wait_all(run)


# Runs -----------------------------------------------------------------------------------------------------------------


def test_trigger_passes_text_unchanged(client):
    before = datetime.now(UTC) - timedelta(seconds=1)
    run = client.wait(client.trigger("echo", ["a b", "é&?"], env={"TONE": "warm"}, path="in/a b?#%"))
    assert client.logs(run) == "a b é&? warm in/a b?#%\n"
    assert (run.succeeded, run.failure, run.args, run.position) == (True, None, ("a b", "é&?"), None)
    assert before <= run.queued_at <= run.started_at <= run.finished_at <= datetime.now(UTC)
    assert {client.get(each).ref for each in (run, run.ref, str(run.ref), run.id)} == {run.ref}


def test_get_by_id_alone_says_why_a_run_waits(client):
    run = client.trigger("echo", not_before=timedelta(hours=1))
    assert [cause.kind for cause in client.get(run.id).why] == ["NotBefore"]
    client.delete(run.id)


def test_deleted_run_comes_from_the_history(client):
    run = client.trigger("brief")
    client.wait(run)
    until(lambda: any(client.events(run=run, types="OutputKept")), "its output is kept")
    client.delete(run)
    ended = client.wait(run)
    assert (ended.status, ended.failure.partition(":")[0]) == ("Failed", "BackoffLimitExceeded")
    assert client.logs(run) == "gone\n"
    with pytest.raises(NotFound):
        client.wait(f"brief/{'a' * 16}")


def test_wait_times_out_and_ends_at_deletion(client, monkeypatch):
    monkeypatch.setattr(
        "slimjobs.client.deadline.LAST_REQUEST_SECONDS", HANG_SECONDS
    )  # a late response has another error
    run, seen = client.trigger("sleep"), []
    with pytest.raises(WaitTimeout, match=f"{run} has not ended"):
        client.wait(run, 0.2)
    with pytest.raises(Conflict):
        client.retry(run)
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(client.wait, run, 30, on_status=seen.append)
        until(lambda: seen, "it waits")
        client.delete(run)
        assert waiting.result().status == "Deleted"


def test_lists_read_all_pages(client):
    ids = [each["Id"] for each in client.request("POST", "/jobs", [{"Name": "many"}] * 1100).body]
    assert [run.id for run in client.runs(job="many")] == ids[::-1]
    assert [len(list(client.runs(job="many", limit=limit))) for limit in (0, 501)] == [0, 501]
    assert [run.ref for run in client.current_runs("many", status="Queued")] == [("many", each) for each in ids[1:]]


def test_bulk_action_never_widens_its_filters(client):
    run = client.trigger("sleep")
    for filters in ({}, {"job": None}, {"job": "sleep", "ids": []}, {"job": "sleep", "status": []}, {"job": ""}):
        with pytest.raises(RequestInvalid):
            client.delete_runs(**filters)
    with pytest.raises(TypeError, match="'statuss'"):
        client.delete_runs(job="sleep", statuss="Failed")
    assert [client.delete_runs(ids=each, dry_run=True) for each in (run, str(run), client.get(run))] == [1, 1, 1]
    assert client.delete_runs(ids=[run]) == 1


def test_bulk_retry_counts_what_it_leaves_out(client):
    def preview(**options):
        result = client.retry_runs(search="left-out", dry_run=True, **options)
        return result, result.skipped_retried, result.skipped_cancelled

    first = client.wait(client.trigger("brief", ["left-out"]))
    second = client.wait(client.retry(first))
    client.cancel(client.trigger("brief", ["left-out"], not_before=timedelta(days=1)))
    assert [client.get(run).retried for run in (first, first.id, second)] == [True, True, False]
    assert [run.retried for run in client.runs(search="left-out")] == [False, False, True]
    assert (preview(), preview(include_retried=True)) == ((1, 1, 1), (2, 0, 1))
    done = client.retry_runs(search="left-out")
    assert (done, done.skipped_retried, done.skipped_cancelled) == (1, 1, 1)


def test_dry_run_has_warnings(client):
    assert client.dry_run("echo").warnings == ()
    assert "Image is ignored" in client.dry_run("imaged").warnings[0]


def test_action_refuses_a_run_of_another_job(client):
    run = client.trigger("sleep")
    for act in (client.cancel, client.retry, client.delete):
        with pytest.raises(NotFound):
            act(f"echo/{run.id}")
    assert not client.get(run).has_ended
    client.delete(run)
    with pytest.raises(NotFound):
        client.retry(f"echo/{run.id}")
    client.delete(client.retry(f"SLEEP/{run.id}", skip_retried=False))  # it may still be stopping


def test_results_tolerate_unknown_and_missing_fields():
    run = JobRun({"Id": "x", "Status": "Hibernating", "Colour": "red", "StartTimestamp": -1})
    assert (run.has_ended, run.priority, run.started_at, run.follow_ups, run.why) == (False, 0, None, (), ())
    assert (run.raw["Colour"], repr(run)) == ("red", "JobRun(job='', id='x', status='Hibernating')")
    assert pickle.loads(pickle.dumps(run)) == run


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda client: client.trigger("echo", "Ada"), "args must be a list"),
        (lambda client: client.trigger("echo/x"), "expected a name alone"),
        (lambda client: client.trigger("echo", not_before=datetime.fromisoformat("2030-01-01")), "needs a time zone"),
        (lambda client: client.trigger("echo", key="two\nlines"), "one line of ASCII"),
        (lambda client: client.cancel("echo/"), "neither NAME/ID nor"),
        (lambda _: Client([]), "url must be"),
        (lambda _: Client("http://a b"), "url must be"),
        (lambda client: Client(client.url, token="a\nb"), "not a valid token"),
        (lambda client: Client(client.url, timeout=0), "timeout must be"),
    ],
)
def test_unusable_argument_is_named(client, call, message):
    with pytest.raises(InvalidArgument, match=message):
        call(client)


def test_refusal_has_field_errors_and_pickles(client):
    with pytest.raises(RequestInvalid) as caught:
        client.trigger("echo", overrides={"Argz": [], "BackoffLimit": -1})
    for error in (caught.value, pickle.loads(pickle.dumps(caught.value))):
        assert (error.status, error.kind, error.is_temporary) == (400, "invalid", False)
        assert {each.pointer for each in error.errors} == {"/Argz", "/BackoffLimit"}
        assert "\n  /Argz: unknown key" in str(error)


def test_token_function_is_called_for_each_request(connect, served):
    tokens = iter(["one", "two"])
    with relay(served, *[refuse_with(problem(503, "no-leader"))] * 2) as proxy:
        client = connect([proxy.url, proxy.url], token=lambda: next(tokens), retry_seconds=0)
        with pytest.raises(RequestRefused):
            client.request("GET", "/jobs/status")
    assert [each["Authorization"] for each in proxy.requests] == ["Bearer one", "Bearer two"]


# Failover and retries -------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("marker", "fault"),
    [
        ("no-response", cut_after(b"")),
        ("half-a-body", cut_after(b'{"Id')),
        ("proxy", replace_with(BAD_GATEWAY)),
        ("timed-out", replace_with(problem(504, "outcome-unknown"))),
    ],
)
def test_trigger_is_repeated_and_enqueues_once(connect, served, client, closed_url, marker, fault):
    with relay(served, fault) as proxy:
        run = connect([closed_url, proxy.url]).trigger("echo", [marker])
    assert len(proxy.requests) == 2
    assert [each.ref for each in client.runs(search=marker)] == [run]


def test_write_without_key_is_not_repeated(connect, served, client):
    with relay(served, cut_after(b"")) as proxy, pytest.raises(ResponseLost) as caught:
        connect([proxy.url, served.url], generate_keys=False).trigger("echo", ["keyless"])
    assert (caught.value.outcome_unknown, caught.value.idempotency_key, count(client, "keyless")) == (True, None, 1)


@pytest.mark.parametrize(
    "later",
    [problem(503, "no-leader"), problem(429, "too-many-keys"), problem(403, "forbidden"), foreign(404)],
    ids=["503", "429", "403", "404"],
)
def test_later_refusal_keeps_the_outcome_unknown(connect, served, client, later):
    marker = f"uncertain-{later[9:12].decode()}"
    with relay(served, cut_after(b""), refuse_with(later)) as proxy, pytest.raises(ResponseLost) as caught:
        connect([proxy.url, proxy.url], retry_seconds=0).trigger("echo", [marker])
    assert caught.value.outcome_unknown
    client.trigger("echo", [marker], key=caught.value.idempotency_key)
    assert count(client, marker) == 1


@pytest.mark.parametrize(
    ("response", "is_unknown"),
    [
        (foreign(501), True),
        (foreign(200), True),
        (problem(500, "x"), True),
        (foreign(401), False),
    ],
    ids=["501", "200", "node-500", "401"],
)
def test_unclear_response_leaves_the_outcome_unknown(connect, served, response, is_unknown):
    with relay(served, refuse_with(response)) as proxy, pytest.raises(ClientError) as caught:
        connect(proxy.url).trigger("echo")
    assert (caught.value.outcome_unknown, len(proxy.requests)) == (is_unknown, 1)
    assert caught.value.idempotency_key == proxy.requests[0]["Idempotency-Key"]


def test_generated_key_is_not_resent_after_its_time(connect, served, set_constant):
    """As after a first try that hung for longer than the service keeps the key."""
    set_constant("base.MAX_KEYED_RETRY_SECONDS", 0)
    with relay(served, cut_after(b"")) as proxy, pytest.raises(ResponseLost):
        connect([proxy.url, proxy.url]).trigger("echo")
    assert len(proxy.requests) == 1


def test_retries_end_after_their_time(closed_url, monkeypatch):
    errors, pauses = [], []
    clock = SimpleNamespace(monotonic=lambda: sum(pauses), sleep=pauses.append)
    with monkeypatch.context() as patch:
        patch.setattr("slimjobs.client.blocking.runtime.time", clock)
        with pytest.raises(ServiceUnreachable) as caught:
            Client(closed_url, retry_seconds=0.2, on_retry=errors.append).trigger("echo")
    assert sum(pauses) == pytest.approx(0.2)
    assert 1 <= len(errors) <= 4
    assert (caught.value.outcome_unknown, list(caught.value.reasons)) == (False, [closed_url])
    with pytest.raises(WaitTimeout, match="no service answers"):
        Client(closed_url).wait("echo/x", 0.05)


def test_generated_key_outlives_its_retries_only(client):
    run = client.trigger("echo")
    [used] = (each for each in client.events(types="KeyUsed") if run.id in each.raw["Ids"])
    assert used.raw["LifetimeMs"] == GENERATED_KEY_LIFETIME_MS >= 2000 * MAX_KEYED_RETRY_SECONDS


@pytest.mark.slow
def test_trigger_needs_no_free_key(connect, tmp_path):
    with node(tmp_path, DEFINITIONS, SlimFaas__MaxIdempotencyKeys="1") as served:
        client = connect(served.url)
        assert len({client.trigger("echo") for _ in range(3)}) == 3
        client.trigger("echo", key="mine")
        with pytest.raises(LimitReached) as caught:
            client.trigger("echo", key="another")
        assert 600 < caught.value.retry_after <= 24 * 3600


def test_events_resume_in_the_middle_of_an_event(connect, served, client):
    run = client.wait(client.trigger("echo"))
    expected = list(client.events(run=run))
    with relay(served, cut_after(b'"Type":"RunAdm'), cut_after(b'"Type":"RunSucc')) as proxy:
        assert list(connect(proxy.url).events(run=run)) == expected
    assert len(proxy.requests) == 3


@pytest.mark.slow
def test_followed_events_resume_between_id_and_data(connect, served, client):
    run = client.wait(client.trigger("echo"))
    first, *expected = client.events(run=run)
    with (
        relay(served, cut_after(b"id: %b\ndata" % expected[1].cursor.encode()), refuse_with(BAD_GATEWAY)) as proxy,
        closing(connect(proxy.url, retry_seconds=0).events(follow=True, after=first.cursor, run=run)) as events,
    ):
        assert list(islice(events, len(expected))) == expected


@pytest.mark.slow
def test_followed_output_has_each_byte_once(connect, served, client):
    run = client.wait(client.trigger("echo", ["first", "second"]))
    with relay(served, PASS, cut_after(b'"Position":"13"}\n')) as proxy:
        assert b"".join(connect(proxy.url).follow_logs(run)) == b"first second\n"
    assert len(proxy.requests) == 4


@pytest.mark.slow
def test_calls_outlast_a_killed_node(connect, tmp_path, held):
    jobs = {"patient": {"Command": held.command()}}
    settings = {"SlimFaas__HttpPort": free_port(), "SlimFaas__BackoffSeconds": "0.01"}
    retries = []
    with ThreadPoolExecutor() as pool, node(tmp_path / "data", jobs, **settings) as running:
        client = connect(running.ready().url, on_retry=retries.append)
        waiting = pool.submit(client.wait, client.trigger("patient"), 30)
        running.kill()
        triggering = pool.submit(client.trigger, "patient")
        until(lambda: len(retries) > 1, "the client retries")
        running.start()
        held.release()
        assert waiting.result().succeeded
        assert client.wait(triggering.result(), 30).succeeded


@pytest.mark.parametrize(("status", "is_sign_in"), [(302, True), (401, True), (403, True), (404, False), (502, False)])
def test_foreign_response_may_be_a_sign_in(status, is_sign_in):
    assert ("sign-in" in str(UnexpectedServer("http://jobs", status))) == is_sign_in
