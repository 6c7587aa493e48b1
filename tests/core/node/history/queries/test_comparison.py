"""A run beside its job's last success, from a real store and through `slimjobs explain`."""

import json
import tracemalloc
from contextlib import closing

import msgspec
import pytest
from msgspec.structs import astuple, replace

from slimjobs.client import Client, RequestRefused
from slimjobs.core.node.history.api import HistoryUnavailable
from slimjobs.core.node.history.queries.conditions import Scope
from slimjobs.core.ports import ObservedAttempt, Phase
from slimjobs.deploy.cli.sources.remote_history import RemoteHistory
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.definitions import EnvironmentVariable, Overrides, Parameter, ParameterValue, Visibility
from slimjobs.eventlog.events.roles import EXTERNAL, Grant, Rights, Role
from slimjobs.eventlog.events.runs import RunEnqueued, run_id_text
from slimjobs.testing import Simulation
from tests.core.decide.support.log_builder import FIB, LogBuilder, run_of
from tests.core.node.history.support.logs import LoggedDirectory
from tests.deploy.cli.support.commands import in_process

JOB = replace(FIB, parameters=(Parameter("DAY"),), environments=(EnvironmentVariable("KEY", "old"),))
OLD, NEW = (f"sha256:{digit * 64}" for digit in "ab")
OUTSIDE = Scope(EXTERNAL, frozenset({"fib"}))


@pytest.fixture
def log(tmp_path):
    builder = LogBuilder()
    builder.append((LevelRaised(5),))
    with closing(LoggedDirectory(tmp_path, builder)) as opened:
        configure(opened)
        yield opened


def configure(log, **changes):
    log.builder.wait(10)
    log.builder.configure({"fib": replace(JOB, **changes), "other": JOB})
    return log.builder.now


def ended(log, code=0, *, job="fib", seconds=1, digest="", owner="", **overrides):
    builder, run = log.builder, run_of(len(log.builder.log))
    number = builder.state.definition_for(job).number
    builder.append((RunEnqueued(run, job, number, Overrides(**overrides), owner=owner),))
    builder.wait(seconds)
    attempt = ObservedAttempt(1, 1, 2, code, image_digest=digest, peak_memory_bytes=seconds << 20)
    builder.observe(run, Phase.FAILED if code else Phase.SUCCEEDED, attempt)
    return run


def compared(log, run, **options):
    with log.history(**options) as history:
        return history.comparison(run).value


def test_only_earlier_successes_of_the_job_count(log):
    runs = [ended(log, seconds=seconds) for seconds in (*[90] * 5, *range(20, 0, -1))]
    ended(log, 1)
    ended(log, job="other")
    run = ended(log, 1, seconds=50)
    ended(log)
    found = compared(log, run)
    assert (found.last_success.id, found.differences, found.not_compared) == (run_id_text(runs[-1]), [], [])
    assert astuple(found.run_milliseconds) == (50_000, 1000, 10_000)
    assert astuple(found.peak_memory_bytes) == (50 << 20, 1 << 20, 10 << 20)
    assert astuple(found.cpu_seconds) == (None, None, None)
    assert compared(log, runs[0]).last_success is None
    assert compared(log, log.builder.enqueue("fib")).run_milliseconds.run is None


def test_each_key_has_the_time_of_its_own_change(log):
    ended(log, digest=OLD, parameters=(ParameterValue("DAY", "1"),))
    first = configure(log, command=("fob",), backoff_limit=7, number_parallel_job=9)
    second = configure(log, command=("fob",), backoff_limit=8, args=("overridden",))
    run = ended(log, 1, digest=NEW, args=("x",), parameters=(ParameterValue("DAY", "2"),))
    configure(log, command=("later",))
    assert sorted(map(astuple, compared(log, run).differences)) == [
        ("Args", [], ["x"], None),
        ("BackoffLimit", JOB.backoff_limit, 8, second),
        ("Command", ["fib"], ["fob"], first),
        ("ImageDigest", OLD, NEW, None),
        ("Parameters.DAY", "1", "2", None),
    ]


@pytest.mark.parametrize("scope", [OUTSIDE, Scope(Rights(False, Grant(Role.READ, "ci")))])
def test_change_of_a_hidden_value_leaves_no_trace(log, scope):
    ended(log)
    same = ended(log, 1)
    configure(log, environments=(EnvironmentVariable("KEY", "new"),), working_directory="/x", on_success=("other",))
    other = ended(log, 1, parameters=(ParameterValue("DAY", "2"),))
    assert len(compared(log, other).differences) == 4
    assert compared(log, other, scope=scope) == compared(log, same, scope=scope)
    assert "Hidden values" in compared(log, same, scope=scope).not_compared[0]


@pytest.mark.parametrize("scope", [OUTSIDE, Scope(Rights(False, Grant(Role.TRIGGER, "ci")))])
def test_hidden_runs_are_skipped(log, scope):
    seen = ended(log, owner="ci")
    configure(log, visibility=Visibility.PRIVATE)
    hidden = ended(log, owner="another")
    configure(log)
    found = compared(log, ended(log, 1, owner="ci"), scope=scope)
    assert (found.last_success.id, found.successes) == (run_id_text(seen), 1)
    assert compared(log, hidden, scope=scope) is None


@pytest.mark.slow
def test_group_says_that_its_items_were_not_compared():
    jobs = {"Configurations": {"one": {"Command": ["true"]}, "many": {"GroupOf": ["one"]}}}
    with Simulation(jobs) as simulation:
        client = simulation.client
        first, second = (client.wait(client.trigger("many", items=items)) for items in (["a"], ["b", "c"]))
        item = next(iter(client.runs(job="one")))
        of_group, of_item = (client.request("GET", f"/runs/{run.id}/comparison").body for run in (second, item))
    assert (of_group["LastSuccess"]["Id"], of_group["Differences"]) == (first.id, [])
    assert ["items" in note for note in of_group["NotCompared"]] == [True]
    assert of_item["NotCompared"] == []


def test_missing_digest_and_gap_are_named(log):
    compared(log, ended(log, digest=OLD))
    ended(log)
    log.builder.wait(1_000_000)
    log.drop_before(log.snapshot() + 1)
    found = compared(log, ended(log, 1))
    digests, gap = found.not_compared
    assert (found.differences, "digests" in digests, "may lack the last success" in gap) == ([], True, True)


@pytest.mark.parametrize(
    ("count", "name", "value"),
    [(500, "A", ""), (1, "a." * 1000, ""), (1, "A", "😀\1" * 20_000)],
    ids=["many", "dots", "wide"],
)
def test_reservation_covers_the_memory(log, count, name, value):
    for prefix in "XY":
        run = ended(log, environments=tuple(EnvironmentVariable(f"{prefix}{at}{name}", value) for at in range(count)))
    with pytest.raises(HistoryUnavailable, match="short of memory"):
        compared(log, run, take_memory=lambda _: False)
    compared(log, run)  # builds the decoders
    taken = []
    with log.history(take_memory=lambda size: not taken.append(size)) as history:
        tracemalloc.start()
        try:
            msgspec.json.encode(history.comparison(run).value)
            assert tracemalloc.get_traced_memory()[1] < sum(taken)
        finally:
            tracemalloc.stop()


def test_explain_compares_on_a_terminal_or_on_request(log, monkeypatch, capfd):
    first, same, other = map(run_id_text, (ended(log), ended(log), ended(log, 1, seconds=5, args=("x",))))
    log.write()
    command, explain = in_process("http://127.0.0.1:1", monkeypatch, capfd), f"explain --directory {log.directory}"
    plain, full = (command(f"{explain} {other} {flag}").out for flag in ("", "--compare"))
    assert full.startswith(f"{plain}\nCompared with the last success, fib/{same}")
    assert '  Args: [] -> ["x"]\n  run time: this run 5.0s, last success 1.0s, usually 1.0s\n' in full
    assert json.loads(command(f"{explain} {other} --json --compare").out)["Comparison"]["LastSuccess"]["Id"] == same
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    assert "Nothing differs" in command(f"{explain} {same}").out
    assert "no earlier success" in command(f"{explain} {first}").out
    assert "Comparison" not in command(f"{explain} {same} --json").out


@pytest.mark.parametrize("status", [404, 503])
def test_explain_works_if_the_node_does_not_compare(log, monkeypatch, capfd, status):
    def refuse(*_):
        raise RequestRefused(status, {"type": "about:blank"})

    run = ended(log)
    with log.history() as history:
        detail = json.loads(msgspec.json.encode(history.run(run).value))
    monkeypatch.setattr(RemoteHistory, "run", lambda *_: detail)
    monkeypatch.setattr(Client, "request", refuse)
    url = "http://127.0.0.1:1"
    command, explain = in_process(url, monkeypatch, capfd), f"explain {detail['Id']} --url {url}"
    plain = command(explain).out
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    printed = command(explain)
    assert (printed.out, "not compared" in printed.err) == (plain, status == 503)
    if status == 404:
        assert "not compared" in command(f"{explain} --compare").err
