"""Which services are needed. It is counted while runs wait or are in progress, so nobody has to go through all runs."""

from __future__ import annotations

import msgspec

from slimjobs.core.orchestrators.ports import Phase
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.projections.fold import apply
from slimjobs.projections.snapshot import restore, snapshot_frames, state_hash
from slimjobs.projections.state import State
from tests.core.decide.support.log_builder import FIB, LogBuilder

ON_DB = Overrides(depends_on=("db",))


def needs(state: State) -> set[str]:
    """The needed services. Also checks that a restored snapshot agrees."""
    restored = restore(snapshot_frames(state))
    assert (restored.needed, restored.named) == (state.needed, state.named)
    return set(state.needed)


def test_a_run_needs_what_it_depends_on_from_its_trigger_to_its_end() -> None:
    chronicle = LogBuilder()
    chronicle.configure({"fib": FIB})
    assert needs(chronicle.state) == set()
    run = chronicle.enqueue("fib", ON_DB)
    assert needs(chronicle.state) == {"db"}, "it waits"
    chronicle.depend("db", ready=True)
    assert run in chronicle.state.active
    assert needs(chronicle.state) == {"db"}, "it is under way"
    chronicle.observe(run, Phase.SUSPENDED)
    assert needs(chronicle.state) == {"db"}
    chronicle.observe(run, Phase.SUCCEEDED)
    assert needs(chronicle.state) == set(), "it has ended"


def test_each_of_several_runs_needs_it_and_the_last_to_end_needs_it_longest() -> None:
    chronicle = LogBuilder()
    chronicle.configure({"fib": FIB})
    runs = [chronicle.enqueue("fib", ON_DB) for _ in range(2)]
    chronicle.depend("db", ready=True)
    for run in runs:
        assert needs(chronicle.state) == {"db"}
        chronicle.observe(run, Phase.SUSPENDED)
        chronicle.observe(run, Phase.SUCCEEDED)
    assert needs(chronicle.state) == set()


def test_what_a_definition_names_is_named_and_needed_only_by_its_runs() -> None:
    chronicle = LogBuilder()
    chronicle.configure({"fib": msgspec.structs.replace(FIB, depends_on=("db",))})
    assert (needs(chronicle.state), set(chronicle.state.named)) == (set(), {"db"})
    chronicle.enqueue("fib", Overrides(depends_on=()))
    assert needs(chronicle.state) == set(), "this run depends on nothing"
    chronicle.enqueue("fib")
    assert needs(chronicle.state) == {"db"}
    chronicle.configure({"fib": FIB})
    assert (needs(chronicle.state), set(chronicle.state.named)) == ({"db"}, set()), "a run keeps its version"


def test_a_restored_state_forgets_what_nobody_names_as_the_others_do() -> None:
    chronicle = LogBuilder()
    chronicle.configure({"fib": FIB})

    def come_and_go(first: int, last: int) -> None:
        for number in range(first, last):
            run = chronicle.enqueue("fib", Overrides(depends_on=(f"service-{number}",)))
            chronicle.depend(f"service-{number}", ready=True)
            chronicle.delete("fib", run)

    come_and_go(0, 60)
    restored, known = restore(list(snapshot_frames(chronicle.state))), len(chronicle.log)
    come_and_go(60, 300)
    for written in chronicle.log[known:]:
        apply(restored, written.index, written.payload, written.record)
    assert len(chronicle.state.dependencies) < 100
    assert state_hash(restored) == state_hash(chronicle.state)
