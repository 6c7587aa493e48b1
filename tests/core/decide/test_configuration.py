"""Which definitions are in force, and what happens to runs whose definition changes or is removed."""

from __future__ import annotations

import msgspec

from slimjobs.core.decide.commands import Configured
from slimjobs.core.decide.decision import Decision
from slimjobs.core.ports import Phase
from slimjobs.eventlog.events.cluster import DefinitionDeclared, DefinitionRemoved
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.runs import RunAdmitted
from slimjobs.projections.runs.listing import detail_of_run
from tests.core.decide.support.log_builder import DEFAULT, FIB, LogBuilder


def with_cap(cap: int) -> Definition:
    return msgspec.structs.replace(FIB, number_parallel_job=cap)


def held(builder: LogBuilder, queue: str = "fib") -> int:
    return len(builder.state.queues[queue].holders)


def test_unchanged_configuration_writes_nothing() -> None:
    builder = LogBuilder()
    assert builder.configure({"fib": FIB}) == Configured(changed=True)
    written = len(builder.log)
    assert builder.configure({"fib": FIB}) == Configured(changed=False)
    assert len(builder.log) == written


def test_changes_and_removals_share_one_record() -> None:
    builder = LogBuilder()
    builder.configure({"fib": FIB, "kept": FIB, "gone": FIB})
    builder.configure({"fib": with_cap(9), "kept": FIB})
    declared, removed = builder.log[-1].record.events
    assert isinstance(declared, DefinitionDeclared)
    assert (declared.name, declared.definition) == ("fib", with_cap(9))
    assert removed == DefinitionRemoved("gone")


def test_version_numbers_are_never_reused() -> None:
    builder = LogBuilder()
    for cap in (1, 2, 3):
        builder.configure({"fib": with_cap(cap), "other": with_cap(cap)})
    numbers = [
        event.number
        for written in builder.log
        for event in written.record.events
        if isinstance(event, DefinitionDeclared)
    ]
    assert numbers == sorted(set(numbers))


def test_raised_cap_admits_in_same_record() -> None:
    builder = LogBuilder()
    builder.configure({"fib": with_cap(1)})
    builder.trigger("fib", "fib", "fib", "fib")
    builder.configure({"fib": with_cap(3)})
    admitted = [event.run for event in builder.log[-1].record.events if isinstance(event, RunAdmitted)]
    assert admitted == [run for _, run in builder.runs][1:3]


def test_lowered_cap_stops_only_admissions() -> None:
    builder = LogBuilder()
    builder.configure({"fib": with_cap(3)})
    builder.trigger("fib", "fib", "fib", "fib")
    builder.configure({"fib": with_cap(1)})
    assert held(builder) == 3
    for _, run in builder.runs[:2]:
        builder.observe(run, Phase.SUCCEEDED)
        assert len(builder.state.queued) == 1
    builder.observe(builder.runs[2][1], Phase.SUCCEEDED)
    assert held(builder) == 1
    assert not builder.state.queued


def test_removed_definition_drains_under_last_cap() -> None:
    builder = LogBuilder()
    builder.configure({"fib": with_cap(1)})
    builder.trigger("fib", "fib", "fib")
    builder.configure({})
    late = builder.enqueue("fib")
    assert late in builder.state.queues["default"].holders, "a new run of the name is Default's"
    for _, run in builder.runs[:3]:
        assert held(builder) == 1
        builder.observe(run, Phase.SUCCEEDED)
    builder.wait(60)
    assert "fib" not in builder.state.queues, "nothing is left of it"
    assert {version.name for version in builder.state.versions.values()} == {"default"}


def test_readded_definition_resumes_its_queue() -> None:
    builder = LogBuilder()
    builder.configure({"fib": with_cap(1)})
    builder.trigger("fib", "fib", "fib")
    builder.configure({})
    builder.configure({"fib": with_cap(2)})
    assert held(builder) == 2


def test_run_keeps_its_definition_version() -> None:
    builder = LogBuilder()
    builder.configure({"fib": FIB})
    run = builder.enqueue("fib")
    builder.configure({"fib": msgspec.structs.replace(FIB, command=("other",))})
    detail = detail_of_run(builder.state, run, ())
    assert detail is not None
    assert detail.definition == FIB


def test_unused_versions_are_dropped() -> None:
    builder = LogBuilder()
    builder.configure({"fib": FIB})
    run = builder.enqueue("fib")
    builder.configure({"fib": with_cap(9)})
    assert len(builder.state.versions) == 3
    builder.observe(run, Phase.SUCCEEDED)
    builder.wait(60)
    kept = [(version.name, version.definition) for version in builder.state.versions.values()]
    assert sorted(kept, key=lambda each: each[0]) == [("default", DEFAULT), ("fib", with_cap(9))]


def test_new_definition_leaves_default_queue_to_drain() -> None:
    builder = LogBuilder()
    builder.configure({})
    builder.trigger("fib", "fib")
    builder.configure({"fib": FIB})
    assert isinstance(builder.trigger("fib"), Decision)
    assert (held(builder, "default"), held(builder, "fib")) == (1, 1)
    assert len(builder.state.queued) == 1
