"""Which job an event belongs to, as far as a node knows. External callers never learn more than the lists show them."""

from __future__ import annotations

import pytest

from slimjobs.core.node.event_feed.cursor import EventQuery
from slimjobs.core.node.event_feed.filter import EventFilter, JobResolver, LogResolver, StateResolver, known_from
from slimjobs.core.ports import ObservedAttempt, Phase
from slimjobs.eventlog.events.definitions import Definition, Visibility
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL
from slimjobs.eventlog.events.runs import OutputKept, RunEnqueued, RunId, RunsExpired
from slimjobs.projections.runs import tables
from tests.core.decide.support.log_builder import DEFAULT, FIB, LogBuilder

SECRET = Definition(command=("secret",))


@pytest.fixture
def builder() -> LogBuilder:
    builder = LogBuilder()
    builder.configure({"fib": FIB, "secret": SECRET})
    return builder


def selected(builder: LogBuilder, query: EventQuery, first: int = 0) -> list[tuple[str, str | None]]:
    """Each event that is shown, with its job, by what is known at the end of the log."""
    event_filter = EventFilter(StateResolver(builder.state), query)
    events = (event for written in builder.log[first:] for event in written.record.events)
    return [(type(event).__name__, found.job) for event in events if (found := event_filter.select(event)) is not None]


def succeeded_run(builder: LogBuilder, job: str) -> RunId:
    """A run of this job that has started and succeeded."""
    run = builder.enqueue(job)
    builder.observe(run, Phase.RUNNING, ObservedAttempt(1, 1))
    builder.observe(run, Phase.SUCCEEDED, ObservedAttempt(1, 1, 2, 0))
    return run


def test_run_events_resolve_to_job_in_any_state(builder: LogBuilder) -> None:
    first = len(builder.log)
    deleted = succeeded_run(builder, "fib")
    builder.delete("fib", deleted)
    succeeded_run(builder, "fib")
    builder.enqueue("fib")
    succeeded_run(builder, "secret")
    events = selected(builder, EventQuery("fib", viewer=ADMINISTRATOR), first)
    assert {job for _, job in events} == {"fib"}
    kinds = [kind for kind, _ in events]
    assert (kinds.count("RunEnqueued"), kinds.count("RunSucceeded"), kinds.count("RunDeleted")) == (3, 2, 1)
    everything = selected(builder, EventQuery(None, viewer=ADMINISTRATOR), first)
    assert [each for each in everything if each[1] == "fib"] == events
    assert len(everything) == sum(len(written.record.events) for written in builder.log[first:])


def test_expiry_event_is_filtered_by_run(builder: LogBuilder) -> None:
    mine, other = succeeded_run(builder, "fib"), succeeded_run(builder, "secret")
    event = RunsExpired((mine, other))
    by_state = StateResolver(builder.state)
    assert EventFilter(by_state, EventQuery(None, viewer=ADMINISTRATOR)).select(event) == (event, None)
    for query in (EventQuery("fib", viewer=ADMINISTRATOR), EventQuery(None, viewer=EXTERNAL)):
        assert EventFilter(by_state, query).select(event) == (RunsExpired((mine,)), query.job)
    assert EventFilter(by_state, EventQuery("web", viewer=ADMINISTRATOR)).select(event) is None


def test_external_callers_see_only_public_jobs(builder: LogBuilder) -> None:
    for job in ("fib", "secret"):
        builder.delete(job, succeeded_run(builder, job))
        builder.enqueue(job)
    assert {job for _, job in selected(builder, EventQuery(None, viewer=EXTERNAL))} == {"fib", "default"}


def test_removed_private_job_stays_hidden(builder: LogBuilder) -> None:
    assert DEFAULT.visibility is Visibility.PUBLIC
    builder.delete("secret", succeeded_run(builder, "secret"))
    public = builder.enqueue("unheard-of")
    builder.configure({"fib": FIB})
    builder.delete("unheard-of", public)
    assert {job for _, job in selected(builder, EventQuery(None, viewer=EXTERNAL))} == {"fib", "default", "unheard-of"}
    assert "secret" in {job for _, job in selected(builder, EventQuery(None, viewer=ADMINISTRATOR))}


def test_earlier_private_definition_stays_hidden(builder: LogBuilder) -> None:
    builder.configure({"fib": FIB, "secret": Definition(command=("open",), visibility=Visibility.PUBLIC)})
    event_filter = EventFilter(StateResolver(builder.state), EventQuery("secret", viewer=EXTERNAL))
    seen = [
        event for written in builder.log for event in written.record.events if event_filter.select(event) is not None
    ]
    assert [getattr(event, "definition", None) for event in seen] == [
        Definition(command=("open",), visibility=Visibility.PUBLIC)
    ]


def test_all_runs_resolve_after_known_from(builder: LogBuilder, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tables, "TOMBSTONES_KEPT", 5)
    assert known_from(builder.state) == 1
    for _ in range(20):
        builder.delete("fib", builder.enqueue("fib"))
    first = known_from(builder.state)
    by_state = StateResolver(builder.state)
    owners = {
        written.index: by_state.job_of(event.run)
        for written in builder.log
        for event in written.record.events
        if isinstance(event, RunEnqueued)
    }
    assert None in owners.values()
    assert all(owner is not None for index, owner in owners.items() if index >= first)
    assert 3 <= sum(owner is not None for index, owner in owners.items() if index >= first) <= 5


def test_log_resolver_matches_state_resolver(builder: LogBuilder) -> None:
    runs = [succeeded_run(builder, "fib"), succeeded_run(builder, "secret")]
    builder.append((RunsExpired(tuple(runs)),))
    builder.enqueue("fib")
    by_log, found = LogResolver(), list[tuple[Event, str | None]]()
    event_filter = EventFilter(by_log, EventQuery(None, viewer=ADMINISTRATOR))
    for written in builder.log:
        for event in written.record.events:
            by_log.observe(event)
            found += filter(None, [event_filter.select(event)])
    assert len(found) == sum(len(written.record.events) for written in builder.log)
    by_state = EventFilter(StateResolver(builder.state), EventQuery(None, viewer=ADMINISTRATOR))
    assert found == [by_state.select(event) for event, _ in found]
    assert [by_log.job_of(run) for run in runs] == [None, None]


def test_unknown_run_has_no_owner() -> None:
    resolvers: list[JobResolver] = [LogResolver(), StateResolver(LogBuilder().state)]
    assert [resolver.job_of(RunId(bytes(10))) for resolver in resolvers] == [None, None]


def test_external_caller_gets_only_the_kept_output_of_external_runs(builder: LogBuilder) -> None:
    builder.trigger("fib", internal=False)
    builder.trigger("fib", "secret")
    kept = [OutputKept(run, job, 1, b"why") for job, run in builder.runs]
    by_state = StateResolver(builder.state)
    outside = EventFilter(by_state, EventQuery(None, viewer=EXTERNAL))
    assert [outside.select(event) for event in kept] == [(kept[0], "fib"), None, None]
    forgotten = OutputKept(RunId(b"forgotten!"), "fib", 1, b"why")
    assert outside.select(forgotten) is None
    assert EventFilter(by_state, EventQuery("fib", viewer=ADMINISTRATOR)).select(forgotten) == (forgotten, "fib")
