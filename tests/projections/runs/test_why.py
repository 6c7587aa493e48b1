"""The reasons why a run has not started."""

from __future__ import annotations

from slimjobs.core.ports import Phase
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.projections.runs.why import ahead_detail, runs_ahead, why_queued
from slimjobs.projections.views import Why, WhyKind
from tests.core.decide.support.log_builder import FIB, LogBuilder

DB, WEB, NOTHING = Overrides(depends_on=("db",)), Overrides(depends_on=("web",)), Overrides()


def queue_behind_holders(*overrides: Overrides) -> tuple[LogBuilder, list[RunId]]:
    """Two runs hold the slots of fib. Then these are triggered."""
    builder = LogBuilder()
    builder.configure({"fib": FIB})
    builder.trigger("fib", "fib")
    return builder, [builder.enqueue("fib", each) for each in overrides]


def why(builder: LogBuilder, run: RunId) -> list[Why]:
    return list(why_queued(builder.state, run, builder.observed))


def kinds(reasons: list[Why]) -> list[tuple[str, str]]:
    return [(str(each.kind), each.detail) for each in reasons]


HELD = ("Cap", "2 of 2 slots of 'fib' are held.")


def test_first_run_waits_for_slot_holders() -> None:
    builder, (run,) = queue_behind_holders(NOTHING)
    (reason,) = why(builder, run)
    holders = tuple(run_id_text(each) for _, each in builder.runs[:2])
    assert reason == Why(WhyKind.CAP, HELD[1], builder.now, holders)


def test_later_runs_also_wait_for_runs_ahead() -> None:
    builder, runs = queue_behind_holders(*[NOTHING] * 13)
    assert kinds(why(builder, runs[1])) == [("Ahead", "1 run is ahead in the queue."), HELD]
    ahead, _ = why(builder, runs[12])
    assert ahead.detail == "12 runs are ahead in the queue."
    assert ahead.ids == tuple(map(run_id_text, runs[:10])), "ten are named"


def test_count_ahead_is_written_and_read_in_the_text_that_releases_send() -> None:
    """A leader and a follower of different releases share only this text, so neither side may reword it."""
    released = {
        (1, 0): "1 run is ahead in the queue.",
        (1200, 3): "1200 runs are ahead in the queue, 3 with a higher priority.",
    }
    for (count, urgent), text in released.items():
        assert ahead_detail(count, urgent) == text
        assert runs_ahead([Why(WhyKind.AHEAD, text)]) == count


def test_missing_dependency_dates_from_trigger() -> None:
    builder, (run,) = queue_behind_holders(DB)
    triggered_at = builder.now
    builder.wait(5)
    assert why(builder, run)[0] == Why(WhyKind.DEPENDENCY, "'db' does not exist.", triggered_at)


def test_unready_dependency_has_reason_and_time() -> None:
    builder, (run,) = queue_behind_holders(DB)
    builder.wait(5)
    builder.depend("db", ready=False)
    assert why(builder, run)[0] == Why(WhyKind.DEPENDENCY, "'db' is not ready: 0 of 1 replicas", builder.now)


def test_dependency_must_be_observed_by_leader() -> None:
    builder, (run,) = queue_behind_holders(DB)
    builder.depend("db", ready=True)
    builder.new_leader()
    detail = "'db' has not been observed yet since the leader changed."
    assert kinds(why(builder, run)) == [("Dependency", detail), HELD]


def test_blocked_run_does_not_count_as_ahead() -> None:
    builder, (blocked, other, last) = queue_behind_holders(DB, NOTHING, NOTHING)
    builder.depend("db", ready=False)
    assert kinds(why(builder, other)) == [HELD]
    (ahead, _) = why(builder, last)
    assert ahead.ids == (run_id_text(other),)
    assert [str(each.kind) for each in why(builder, blocked)] == ["Dependency", "Cap"]


def test_runs_ahead_are_in_queue_order() -> None:
    builder, runs = queue_behind_holders(WEB, DB, NOTHING, WEB, NOTHING, NOTHING)
    builder.depend("web", ready=True)
    builder.depend("db", ready=False)
    ahead = why(builder, runs[5])[0]
    assert ahead.ids == tuple(run_id_text(runs[position]) for position in (0, 2, 3, 4))


def test_all_blocking_dependencies_are_listed() -> None:
    builder, (run,) = queue_behind_holders(Overrides(depends_on=("db", "web")))
    builder.depend("web", ready=False)
    assert [each.detail for each in why(builder, run)][:2] == [
        "'db' does not exist.",
        "'web' is not ready: 0 of 1 replicas",
    ]


def test_free_slot_leaves_only_dependency_reason() -> None:
    builder, (run,) = queue_behind_holders(DB)
    builder.observe(builder.runs[0][1], Phase.SUCCEEDED)
    assert [str(each.kind) for each in why(builder, run)] == ["Dependency"]


def test_deleted_run_is_listed_as_slot_holder() -> None:
    builder, (run,) = queue_behind_holders(NOTHING)
    for (_, holder), detail in zip(
        builder.runs[:2],
        ("1 by a run that was deleted and is still ending", "2 by runs that were deleted and are still ending"),
        strict=True,
    ):
        builder.observe(holder, Phase.RUNNING)
        builder.delete("fib", holder)
        (reason,) = why(builder, run)
        assert run_id_text(holder) in reason.ids
        assert reason.detail == f"2 of 2 slots of 'fib' are held, {detail}."
