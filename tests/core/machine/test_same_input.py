"""A run by hand does a schedule's work if the job gets the same input from both, however they spell it."""

import pytest
from msgspec.structs import replace

from slimjobs.eventlog.events.definitions import (
    Definition,
    EnvironmentVariable,
    Overrides,
    Parameter,
    ParameterType,
    ParameterValue,
    Requeue,
)
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.events.runs import RunEnqueued
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.projections.schedules.inputs import input_matcher
from tests.core.machine.support.work_scene import HOUR, JOB, MIDNIGHT_MS, MINUTE, Scene
from tests.support.work import lines_of

FAILED, SKIPPED = [("RunFailed", "dump")], [("ScheduleSkipped", "dump")]
NOTHING = Overrides()


def variables(**values):
    return Overrides(environments=tuple(EnvironmentVariable(*each) for each in values.items()))


def parameters(**values):
    return Overrides(parameters=tuple(ParameterValue(*each) for each in values.items()))


def dump(days="30", **fields):
    return replace(
        JOB,
        args=("full",),
        image="app:1",
        images_whitelist=("app:*",),
        environments=variables(E="1", URL="db/$(E)").environments,
        parameters=(
            Parameter("DAYS", ParameterType.INTEGER, default=days),
            Parameter("DRY", ParameterType.BOOLEAN),
            Parameter("NOTE"),
        ),
        **fields,
    )


def nightly(overrides):
    return Plan("0 2 * * *", "UTC", overrides, starting_deadline_seconds=60)


def failed(overrides, job=None, **settings):
    scene = Scene((nightly(overrides),), {"dump": job or dump()}, **settings)
    scene.wait(2 * HOUR)
    scene.failed = scene.fail()
    assert scene.faults() == FAILED
    return scene


def skipped(overrides, job=None, **settings):
    scene = Scene((nightly(overrides),), {"dump": job or dump()}, **settings)
    scene.outage(3 * HOUR)
    assert scene.faults() == SKIPPED
    return scene


def is_settled_by(scene, overrides, **fields):
    scene.succeed(scene.trigger(overrides=overrides, **fields))
    return not scene.faults()


ALIKE = {
    "parameter": (parameters(DAYS="7"), parameters(DAYS="7")),
    "reference": (variables(B="$(E)", A="1"), variables(B="$(E)", A="1")),
    "the job's arguments": (Overrides(args=("full",)), NOTHING),
}
RESPELLED = {
    "default": (parameters(DAYS="30"), NOTHING),
    "integer": (parameters(DAYS="7"), parameters(DAYS="+07")),
    "boolean": (parameters(DRY="true"), parameters(DAYS="030", DRY="True")),
    "order of variables": (variables(A="1", B="2"), variables(B="2", A="1")),
    "the job's variable": (variables(E="1"), NOTHING),
    "the job's image": (Overrides(image="app:1"), NOTHING),
    "trace context": (variables(TRACEPARENT=f"00-{'a' * 32}-{'b' * 16}-01", TRACESTATE="a=b"), NOTHING),
}
DIFFERENT = {
    "other parameter": (parameters(DAYS="7"), NOTHING),
    "empty parameter": (parameters(NOTE=""), NOTHING),
    "text that looks like a number": (parameters(NOTE="7"), parameters(NOTE="07")),
    "other variable": (variables(E="2"), NOTHING),
    "empty variable": (variables(A=""), NOTHING),
    "other image": (Overrides(image="app:2"), NOTHING),
    "no arguments": (Overrides(args=()), NOTHING),
    "order of arguments": (Overrides(args=("a", "b")), Overrides(args=("b", "a"))),
    "order of a reference": (variables(A="1", B="$(A)"), variables(B="$(A)", A="1")),
    "reference that expands only in the job": (variables(URL="db/$(E)"), NOTHING),
}
CASES = ALIKE | RESPELLED | DIFFERENT


@pytest.mark.parametrize("owing", [failed, skipped])
@pytest.mark.parametrize("case", CASES)
def test_only_the_same_input_settles(case, owing):
    for scheduled, by_hand in (CASES[case], CASES[case][::-1]):
        assert is_settled_by(owing(scheduled), by_hand) is (case in ALIKE | RESPELLED)


def test_parameter_that_is_no_longer_declared_is_another_input():
    assert not input_matcher(RunEnqueued(bytes(10), "dump", 1), dump(), EVENT_LEVEL)(parameters(GONE="1"))


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("owing", [failed, skipped])
@pytest.mark.parametrize(
    ("scheduled", "other", "same"),
    [
        (NOTHING, parameters(DAYS="30"), parameters(DAYS="7")),
        (parameters(DAYS="30"), NOTHING, parameters(DAYS="30")),
        (parameters(DAYS="7"), parameters(DAYS="30"), NOTHING),
    ],
)
def test_new_default_counts_after_a_reload(scheduled, other, same, owing, restarts):
    scene = owing(scheduled, snapshot_interval_entries=1)
    assert not is_settled_by(scene, parameters(DAYS="1"))
    scene.jobs["dump"] = dump(days="7")
    scene.declare(scene.schedules)
    if restarts:
        scene.outage(0)
    assert not is_settled_by(scene, other)
    assert is_settled_by(scene, same)


@pytest.mark.parametrize(("days", "expected"), [("30", []), ("7", FAILED)])
def test_run_keeps_the_defaults_with_which_it_was_triggered(days, expected):
    scene = failed(parameters(DAYS=days))
    run = scene.trigger()
    scene.jobs["dump"] = dump(days="7")
    scene.declare(scene.schedules)
    scene.succeed(run)
    assert scene.faults() == expected


def test_skip_is_under_way_during_all_tries_of_a_run_by_hand():
    scene = skipped(parameters(DAYS="30"), dump(requeue=Requeue(1, 60)))
    run = scene.trigger()
    assert scene.states() == ["UnderWay"]
    scene.fail(run)
    assert scene.states() == ["UnderWay"]
    scene.wait(5 * MINUTE)
    scene.succeed()
    assert scene.faults() == []


def test_retry_of_an_earlier_failure_finds_its_respelled_schedule():
    scene = failed(NOTHING)
    retry = {"retry_of": scene.failed, "scheduled_at": MIDNIGHT_MS + 2 * HOUR * 1000}
    scene.fail(scene.trigger(**retry))
    scene.declare((nightly(parameters(DAYS="30")),))
    assert is_settled_by(scene, NOTHING, **retry)


@pytest.mark.parametrize(("days", "expected"), [("7", []), ("30", FAILED)])
def test_group_has_its_own_defaults(days, expected):
    group = Definition(group_of=("item",), parameters=dump(days="7").parameters)
    scene = Scene((nightly(NOTHING),), {"dump": group, "item": dump()})
    scene.wait(2 * HOUR)
    scene.fail(job="item")
    scene.trigger(overrides=parameters(DAYS=days))
    scene.succeed(job="item")
    assert scene.faults() == expected


@pytest.mark.parametrize(("owing", "faults"), [("failed", FAILED), ("skipped", SKIPPED)])
def test_time_that_is_owed_at_level_6_is_settled_by_a_run_after_the_rise(owing, faults):
    """The log already has the same run by hand. That level compared input as it was spelled."""
    scene = Scene((nightly(parameters(DAYS="30")),), {"dump": dump()})
    scene.upgrade_from(f"6-{owing}-time-with-spelled-out-default")
    assert scene.faults() == faults
    assert is_settled_by(scene, NOTHING)


def test_index_of_skips_spares_a_trigger_from_reading_each_schedule():
    def lines(count):
        scene = Scene([nightly(parameters(NOTE=str(each))) for each in range(count)], {"dump": dump()})
        scene.outage(3 * HOUR)
        run, version = scene.trigger(), scene.state.definition_for("dump")
        event = RunEnqueued(run, "dump", version.number)
        return lines_of(lambda: scene.state.schedules.record_trigger(event, version.definition, EVENT_LEVEL))

    assert lines(20) == lines(2)
