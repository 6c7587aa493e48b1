"""A run beside its job's last success, from a real store and through `slimjobs explain`."""

import json
import tracemalloc
from contextlib import closing

import msgspec
import pytest
from msgspec.structs import astuple, replace

from slimjobs.client import Client, RequestRefused
from slimjobs.core.decide.schedules.management import decide_declared
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.node.history.api import HistoryUnavailable
from slimjobs.core.node.history.queries import comparison
from slimjobs.core.node.history.queries.conditions import Scope
from slimjobs.core.ports import ObservedAttempt, Phase
from slimjobs.deploy.cli.sources.remote_history import RemoteHistory
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.definitions import (
    EnvironmentVariable,
    Overrides,
    Parameter,
    ParameterValue,
    Source,
    Visibility,
)
from slimjobs.eventlog.events.roles import EXTERNAL, Grant, Rights, Role
from slimjobs.eventlog.events.runs import RunEnqueued, run_id_text
from slimjobs.eventlog.events.schedules import Plan, ScheduleFired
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


def ended(log, code=0, *, job="fib", seconds=1, digest="", owner="", retry_of=None, schedule=None, **overrides):
    builder, run = log.builder, run_of(len(log.builder.log))
    number = builder.state.definition_for(job).number
    fired = () if schedule is None else (ScheduleFired(schedule, builder.now, run, builder.now + 1),)
    builder.append((RunEnqueued(run, job, number, Overrides(**overrides), owner=owner, retry_of=retry_of), *fired))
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


def test_success_with_the_same_concurrency_key_is_preferred(log, monkeypatch):
    own = ended(log, seconds=7, concurrency_key="acme")
    ended(log, 1, concurrency_key="acme")
    ended(log, job="other", concurrency_key="acme")
    latest = ended(log, concurrency_key="acme-2", args=("acme",))
    run = ended(log, 1, concurrency_key="acme")
    monkeypatch.setattr(comparison, "MAX_SEARCHED_FOR_KEY", 3)
    found = compared(log, run)
    assert (found.last_success.id, found.run_milliseconds.usual, found.not_compared) == (run_id_text(own), 7000, [])
    for unmatched in (ended(log, 1, concurrency_key="acme"), ended(log, 1, concurrency_key="new")):
        found = compared(log, unmatched)
        assert found.last_success.id == run_id_text(latest)
        assert ["concurrency key" in note for note in found.not_compared] == [True]


@pytest.mark.parametrize("role", [None, Role.READ, Role.OPERATE])
def test_concurrency_key_counts_only_for_callers_who_may_filter_by_it(log, role):
    configure(log, visibility=Visibility.PUBLIC)
    own, latest = ended(log, concurrency_key="acme"), ended(log, concurrency_key="globex")
    scope = OUTSIDE if role is None else Scope(Rights(False, Grant(role, "ci")))
    found = compared(log, ended(log, 1, concurrency_key="acme"), scope=scope)
    assert found.last_success.id == run_id_text(own if role is Role.OPERATE else latest)
    assert [word for word in ("acme", "globex", "key") if word in repr(found).lower()] == []


def declare(log, **hours):
    """Declare a daily schedule for each argument. Returns the keywords of `ended` for a run of each."""
    builder = log.builder
    plans = [Plan(f"0 {hour} * * *", "UTC", Overrides(args=(argument,))) for argument, hour in hours.items()]
    builder.append(decide_declared(builder.state, Source.CONFIGURATION, {"fib": plans}, TimetableCache(), builder.now))
    ids = {each.plan: each.schedule for each in builder.state.schedules.by_id.values()}
    return [{"schedule": ids[plan], "args": plan.overrides.args} for plan in plans]


def test_scheduled_run_and_its_retries_are_compared_within_their_schedule(log):
    orders, users = declare(log, orders=2, users=3)
    success = ended(log, seconds=7, **orders)
    ended(log, **users)
    failed = ended(log, 1, **orders)
    retry = ended(log, 1, retry_of=failed, args=("orders",))
    for run in (failed, retry):
        found = compared(log, run)
        assert (found.last_success.id, found.differences, found.not_compared) == (run_id_text(success), [], [])
        assert (found.successes, found.run_milliseconds.usual) == (1, 7000)
    repaired = ended(log, retry_of=retry, args=("orders",))
    latest = ended(log, retry_of=ended(log, 1, **users), args=("users",))
    found = compared(log, ended(log, 1, **orders))
    assert (found.last_success.id, found.successes) == (run_id_text(repaired), 2)
    assert compared(log, ended(log, 1)).last_success.id == run_id_text(latest)


def test_edited_schedule_is_compared_with_its_earlier_forms(log):
    log.builder.append((LevelRaised(6),))  # from this level on, the log has the successors
    orders, users = declare(log, orders=2, users=3)
    success = ended(log, **orders)
    ended(log, **users)
    declare(log, orders=4, people=3)
    typo, _ = declare(log, odrers=4, people=3)
    found = compared(log, ended(log, 1, **typo))
    assert (found.last_success.id, found.not_compared) == (run_id_text(success), [])
    assert list(map(astuple, found.differences)) == [("Args", ["orders"], ["odrers"], None)]
    success = ended(log, **typo)
    reverted, _ = declare(log, orders=2, people=3)
    found = compared(log, ended(log, 1, **reverted))
    assert (reverted, found.last_success.id, found.successes) == (orders, run_id_text(success), 2)


def test_schedule_without_a_success_is_compared_with_its_job(log):
    by_hand = ended(log)
    orders, users = declare(log, orders=2, users=3)
    found = compared(log, ended(log, 1, **orders))
    assert (found.last_success.id, found.not_compared) == (run_id_text(by_hand), [])
    other = ended(log, **users)
    found = compared(log, ended(log, 1, **orders))
    assert found.last_success.id == run_id_text(other)
    assert ["another schedule" in note for note in found.not_compared] == [True]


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


def test_explain_compares_in_text_and_on_request_in_json(log, monkeypatch, capfd):
    first, same, other = map(run_id_text, (ended(log), ended(log), ended(log, 1, seconds=5, args=("x",))))
    log.write()
    command, explain = in_process("http://127.0.0.1:1", monkeypatch, capfd), f"explain --directory {log.directory}"
    plain, full = (command(f"{explain} {other} {flag}").out for flag in ("", "--compare"))
    assert full == plain
    assert f"\n\nCompared with the last success, fib/{same}" in full
    assert '  Args: [] -> ["x"]\n  run time: this run 5.0s, last success 1.0s, usually 1.0s\n' in full
    assert json.loads(command(f"{explain} {other} --json --compare").out)["Comparison"]["LastSuccess"]["Id"] == same
    assert "Nothing differs" in command(f"{explain} {same}").out
    assert "no earlier success" in command(f"{explain} {first}").out
    assert "Comparison" not in command(f"{explain} {same} --json").out


def test_explain_works_if_the_node_does_not_compare(log, monkeypatch, capfd):
    def refuse(*_):
        raise RequestRefused(503, {"type": "about:blank"})

    run = ended(log)
    with log.history() as history:
        detail = json.loads(msgspec.json.encode(history.run(run).value))
    monkeypatch.setattr(RemoteHistory, "run", lambda *_: detail)
    monkeypatch.setattr(Client, "request", refuse)
    url = "http://127.0.0.1:1"
    command, explain = in_process(url, monkeypatch, capfd), f"explain {detail['Id']} --url {url}"
    printed = command(explain)
    assert "RunEnqueued" in printed.out
    assert "\n\n" not in printed.out
    assert "not compared" in printed.err
