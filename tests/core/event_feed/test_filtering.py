"""Which job an event belongs to, as far as a node knows. Outsiders never learn more than the lists show them."""

from __future__ import annotations

import pytest

from slimjobs.core.event_feed.filtering import ByReading, ByState, EventFilter, Knowledge, known_from
from slimjobs.core.event_feed.places import Wanted
from slimjobs.core.orchestrators.ports import ObservedAttempt, Phase
from slimjobs.eventlog.events.definitions import Definition, Visibility
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import OutputKept, RunEnqueued, RunId, RunsExpired
from slimjobs.projections import run_tables
from tests.core.decide.chronicle import DEFAULT, FIB, Chronicle

SECRET = Definition(command=("secret",))


@pytest.fixture
def chronicle() -> Chronicle:
    chronicle = Chronicle()
    chronicle.configure({"fib": FIB, "secret": SECRET})
    return chronicle


def told(chronicle: Chronicle, wanted: Wanted, first: int = 0) -> list[tuple[str, str | None]]:
    """Each event that is shown, with its job, by what is known at the end of the log."""
    whose = EventFilter(ByState(chronicle.state), wanted)
    events = (event for written in chronicle.log[first:] for event in written.record.events)
    return [(type(event).__name__, found.job) for event in events if (found := whose.told(event)) is not None]


def live(chronicle: Chronicle, job: str) -> RunId:
    """A run of this job that has started and succeeded."""
    run = chronicle.enqueue(job)
    chronicle.see(run, Phase.RUNNING, ObservedAttempt(1, 1))
    chronicle.see(run, Phase.SUCCEEDED, ObservedAttempt(1, 1, 2, 0))
    return run


def test_every_event_of_a_run_is_its_jobs_wherever_the_run_is_by_now(chronicle: Chronicle) -> None:
    first = len(chronicle.log)
    deleted = live(chronicle, "fib")
    chronicle.delete("fib", deleted)
    live(chronicle, "fib")
    chronicle.enqueue("fib")
    live(chronicle, "secret")
    events = told(chronicle, Wanted("fib", internal=True), first)
    assert {job for _, job in events} == {"fib"}
    kinds = [kind for kind, _ in events]
    assert (kinds.count("RunEnqueued"), kinds.count("RunSucceeded"), kinds.count("RunDeleted")) == (3, 2, 1)
    everything = told(chronicle, Wanted(None, internal=True), first)
    assert [each for each in everything if each[1] == "fib"] == events
    assert len(everything) == sum(len(written.record.events) for written in chronicle.log[first:])


def test_of_runs_that_leave_together_everybody_hears_of_its_own(chronicle: Chronicle) -> None:
    mine, other = live(chronicle, "fib"), live(chronicle, "secret")
    event = RunsExpired((mine, other))
    by_state = ByState(chronicle.state)
    assert EventFilter(by_state, Wanted(None, internal=True)).told(event) == (event, None)
    for wanted in (Wanted("fib", internal=True), Wanted(None, internal=False)):
        assert EventFilter(by_state, wanted).told(event) == (RunsExpired((mine,)), wanted.job)
    assert EventFilter(by_state, Wanted("web", internal=True)).told(event) is None


def test_outsiders_hear_of_public_jobs_only(chronicle: Chronicle) -> None:
    for job in ("fib", "secret"):
        chronicle.delete(job, live(chronicle, job))
        chronicle.enqueue(job)
    assert {job for _, job in told(chronicle, Wanted(None, internal=False))} == {"fib", "default"}


def test_what_was_private_stays_so_when_its_name_falls_back_to_a_public_default(chronicle: Chronicle) -> None:
    assert DEFAULT.visibility is Visibility.PUBLIC
    chronicle.delete("secret", live(chronicle, "secret"))
    public = chronicle.enqueue("unheard-of")
    chronicle.configure({"fib": FIB})
    chronicle.delete("unheard-of", public)
    assert {job for _, job in told(chronicle, Wanted(None, internal=False))} == {"fib", "default", "unheard-of"}
    assert "secret" in {job for _, job in told(chronicle, Wanted(None, internal=True))}


def test_a_definition_that_was_private_is_told_to_nobody_outside(chronicle: Chronicle) -> None:
    chronicle.configure({"fib": FIB, "secret": Definition(command=("open",), visibility=Visibility.PUBLIC)})
    whose = EventFilter(ByState(chronicle.state), Wanted("secret", internal=False))
    seen = [event for written in chronicle.log for event in written.record.events if whose.told(event) is not None]
    assert [getattr(event, "definition", None) for event in seen] == [
        Definition(command=("open",), visibility=Visibility.PUBLIC)
    ]


def test_behind_the_last_run_that_is_forgotten_every_run_is_known(
    chronicle: Chronicle, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(run_tables, "DEPARTURES_KEPT", 5)
    assert known_from(chronicle.state) == 1
    for _ in range(20):
        chronicle.delete("fib", chronicle.enqueue("fib"))
    first = known_from(chronicle.state)
    by_state = ByState(chronicle.state)
    owners = {
        written.index: by_state.owner_of(event.run)
        for written in chronicle.log
        for event in written.record.events
        if isinstance(event, RunEnqueued)
    }
    assert None in owners.values()
    assert all(owner is not None for index, owner in owners.items() if index >= first)
    assert 3 <= sum(owner is not None for index, owner in owners.items() if index >= first) <= 5


def test_who_reads_the_whole_log_knows_the_same_and_forgets_who_has_left(chronicle: Chronicle) -> None:
    runs = [live(chronicle, "fib"), live(chronicle, "secret")]
    chronicle.append((RunsExpired(tuple(runs)),))
    chronicle.enqueue("fib")
    heard, found = ByReading(), list[tuple[Event, str | None]]()
    whose = EventFilter(heard, Wanted(None, internal=True))
    for written in chronicle.log:
        for event in written.record.events:
            heard.hear(event)
            found += filter(None, [whose.told(event)])
    assert len(found) == sum(len(written.record.events) for written in chronicle.log)
    by_state = EventFilter(ByState(chronicle.state), Wanted(None, internal=True))
    assert found == [by_state.told(event) for event, _ in found]
    assert [heard.owner_of(run) for run in runs] == [None, None]


def test_both_ways_to_know_are_ways_to_know() -> None:
    ways: list[Knowledge] = [ByReading(), ByState(Chronicle().state)]
    assert [way.owner_of(RunId(bytes(10))) for way in ways] == [None, None]


def test_kept_output_is_hidden_like_its_run(chronicle: Chronicle) -> None:
    kept = [OutputKept(live(chronicle, job), job, 1, b"why") for job in ("fib", "secret")]
    by_state = ByState(chronicle.state)
    outside = EventFilter(by_state, Wanted(None, internal=False))
    assert [outside.told(event) for event in kept] == [(kept[0], "fib"), None]
    forgotten = OutputKept(RunId(b"forgotten!"), "fib", 1, b"why")
    assert outside.told(forgotten) is None
    assert EventFilter(by_state, Wanted("fib", internal=True)).told(forgotten) == (forgotten, "fib")
