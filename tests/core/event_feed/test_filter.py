"""Which job an event belongs to, as far as a node knows. Outsiders never learn more than the lists show them."""

from __future__ import annotations

import pytest

from slimjobs.core.event_feed.cursor import EventQuery
from slimjobs.core.event_feed.filter import EventFilter, JobResolver, LogResolver, StateResolver, known_from
from slimjobs.core.orchestrators.ports import ObservedAttempt, Phase
from slimjobs.eventlog.events.definitions import Definition, Visibility
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import OutputKept, RunEnqueued, RunId, RunsExpired
from slimjobs.projections.runs import tables
from tests.core.decide.support.log_builder import DEFAULT, FIB, LogBuilder

SECRET = Definition(command=("secret",))


@pytest.fixture
def chronicle() -> LogBuilder:
    chronicle = LogBuilder()
    chronicle.configure({"fib": FIB, "secret": SECRET})
    return chronicle


def told(chronicle: LogBuilder, wanted: EventQuery, first: int = 0) -> list[tuple[str, str | None]]:
    """Each event that is shown, with its job, by what is known at the end of the log."""
    whose = EventFilter(StateResolver(chronicle.state), wanted)
    events = (event for written in chronicle.log[first:] for event in written.record.events)
    return [(type(event).__name__, found.job) for event in events if (found := whose.select(event)) is not None]


def live(chronicle: LogBuilder, job: str) -> RunId:
    """A run of this job that has started and succeeded."""
    run = chronicle.enqueue(job)
    chronicle.observe(run, Phase.RUNNING, ObservedAttempt(1, 1))
    chronicle.observe(run, Phase.SUCCEEDED, ObservedAttempt(1, 1, 2, 0))
    return run


def test_every_event_of_a_run_is_its_jobs_wherever_the_run_is_by_now(chronicle: LogBuilder) -> None:
    first = len(chronicle.log)
    deleted = live(chronicle, "fib")
    chronicle.delete("fib", deleted)
    live(chronicle, "fib")
    chronicle.enqueue("fib")
    live(chronicle, "secret")
    events = told(chronicle, EventQuery("fib", internal=True), first)
    assert {job for _, job in events} == {"fib"}
    kinds = [kind for kind, _ in events]
    assert (kinds.count("RunEnqueued"), kinds.count("RunSucceeded"), kinds.count("RunDeleted")) == (3, 2, 1)
    everything = told(chronicle, EventQuery(None, internal=True), first)
    assert [each for each in everything if each[1] == "fib"] == events
    assert len(everything) == sum(len(written.record.events) for written in chronicle.log[first:])


def test_of_runs_that_leave_together_everybody_hears_of_its_own(chronicle: LogBuilder) -> None:
    mine, other = live(chronicle, "fib"), live(chronicle, "secret")
    event = RunsExpired((mine, other))
    by_state = StateResolver(chronicle.state)
    assert EventFilter(by_state, EventQuery(None, internal=True)).select(event) == (event, None)
    for wanted in (EventQuery("fib", internal=True), EventQuery(None, internal=False)):
        assert EventFilter(by_state, wanted).select(event) == (RunsExpired((mine,)), wanted.job)
    assert EventFilter(by_state, EventQuery("web", internal=True)).select(event) is None


def test_outsiders_hear_of_public_jobs_only(chronicle: LogBuilder) -> None:
    for job in ("fib", "secret"):
        chronicle.delete(job, live(chronicle, job))
        chronicle.enqueue(job)
    assert {job for _, job in told(chronicle, EventQuery(None, internal=False))} == {"fib", "default"}


def test_what_was_private_stays_so_when_its_name_falls_back_to_a_public_default(chronicle: LogBuilder) -> None:
    assert DEFAULT.visibility is Visibility.PUBLIC
    chronicle.delete("secret", live(chronicle, "secret"))
    public = chronicle.enqueue("unheard-of")
    chronicle.configure({"fib": FIB})
    chronicle.delete("unheard-of", public)
    assert {job for _, job in told(chronicle, EventQuery(None, internal=False))} == {"fib", "default", "unheard-of"}
    assert "secret" in {job for _, job in told(chronicle, EventQuery(None, internal=True))}


def test_a_definition_that_was_private_is_told_to_nobody_outside(chronicle: LogBuilder) -> None:
    chronicle.configure({"fib": FIB, "secret": Definition(command=("open",), visibility=Visibility.PUBLIC)})
    whose = EventFilter(StateResolver(chronicle.state), EventQuery("secret", internal=False))
    seen = [event for written in chronicle.log for event in written.record.events if whose.select(event) is not None]
    assert [getattr(event, "definition", None) for event in seen] == [
        Definition(command=("open",), visibility=Visibility.PUBLIC)
    ]


def test_behind_the_last_run_that_is_forgotten_every_run_is_known(
    chronicle: LogBuilder, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tables, "DEPARTURES_KEPT", 5)
    assert known_from(chronicle.state) == 1
    for _ in range(20):
        chronicle.delete("fib", chronicle.enqueue("fib"))
    first = known_from(chronicle.state)
    by_state = StateResolver(chronicle.state)
    owners = {
        written.index: by_state.owner_of(event.run)
        for written in chronicle.log
        for event in written.record.events
        if isinstance(event, RunEnqueued)
    }
    assert None in owners.values()
    assert all(owner is not None for index, owner in owners.items() if index >= first)
    assert 3 <= sum(owner is not None for index, owner in owners.items() if index >= first) <= 5


def test_who_reads_the_whole_log_knows_the_same_and_forgets_who_has_left(chronicle: LogBuilder) -> None:
    runs = [live(chronicle, "fib"), live(chronicle, "secret")]
    chronicle.append((RunsExpired(tuple(runs)),))
    chronicle.enqueue("fib")
    heard, found = LogResolver(), list[tuple[Event, str | None]]()
    whose = EventFilter(heard, EventQuery(None, internal=True))
    for written in chronicle.log:
        for event in written.record.events:
            heard.observe(event)
            found += filter(None, [whose.select(event)])
    assert len(found) == sum(len(written.record.events) for written in chronicle.log)
    by_state = EventFilter(StateResolver(chronicle.state), EventQuery(None, internal=True))
    assert found == [by_state.select(event) for event, _ in found]
    assert [heard.owner_of(run) for run in runs] == [None, None]


def test_both_ways_to_know_are_ways_to_know() -> None:
    ways: list[JobResolver] = [LogResolver(), StateResolver(LogBuilder().state)]
    assert [way.owner_of(RunId(bytes(10))) for way in ways] == [None, None]


def test_kept_output_is_hidden_like_its_run(chronicle: LogBuilder) -> None:
    kept = [OutputKept(live(chronicle, job), job, 1, b"why") for job in ("fib", "secret")]
    by_state = StateResolver(chronicle.state)
    outside = EventFilter(by_state, EventQuery(None, internal=False))
    assert [outside.select(event) for event in kept] == [(kept[0], "fib"), None]
    forgotten = OutputKept(RunId(b"forgotten!"), "fib", 1, b"why")
    assert outside.select(forgotten) is None
    assert EventFilter(by_state, EventQuery("fib", internal=True)).select(forgotten) == (forgotten, "fib")
