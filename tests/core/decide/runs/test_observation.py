"""What an observation means for a run: tables of what the log says, what is seen, and the events that follow."""

from __future__ import annotations

import pytest

from slimjobs.core.decide.runs.observation import ObjectState, events_for_observation
from slimjobs.core.ports import ObservedAttempt, ObservedJob, Phase
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import (
    AttemptEnded,
    AttemptStarted,
    ImageNotPulled,
    ImageWaitEnded,
    RunBound,
    RunFailed,
    RunGone,
    RunId,
    RunSucceeded,
)
from slimjobs.projections.views import RunStatus
from tests.core.decide.support.log_builder import FIB, LogBuilder, run_of

RUN = run_of(1)
UID = f"uid-{RUN.hex()}"


def builder_with(*seen: tuple[Phase, tuple[ObservedAttempt, ...]], deleted: bool = False) -> LogBuilder:
    builder = LogBuilder()
    builder.configure({"fib": FIB})
    builder.trigger("fib")
    for phase, attempts in seen:
        builder.observe(RUN, phase, *attempts)
    if deleted:
        builder.delete("fib", RUN)
    return builder


def seen(
    phase: Phase,
    *attempts: ObservedAttempt,
    uid: str = UID,
    gone: bool = False,
    ending: bool = False,
    reason: str = "",
    detail: str = "",
) -> ObjectState:
    return ObjectState(ObservedJob("name", uid, "c1", RUN, phase, ending, attempts, reason, detail), gone)


NOTHING_SEEN = ObjectState(None, gone=False)
GONE = ObjectState(None, gone=True)
BOUND = (Phase.SUSPENDED, ())
WAITS = (Phase.WAITING_FOR_IMAGE, ())
RUNS = (Phase.RUNNING, (ObservedAttempt(1, 10),))
ENDED_TWICE = (Phase.PENDING, (ObservedAttempt(1, 10, 20, 3, "Error"), ObservedAttempt(2, 30, 40, 3, "Error")))
VANISHED = RunFailed(RUN, "JobVanished", "Its Job or process was removed from outside before it ended.")
REPLACED = RunFailed(RUN, "JobVanished", "Its Job was replaced from outside before it ended. The new one was deleted.")


@pytest.mark.parametrize(
    ("observation", "events"),
    [
        (NOTHING_SEEN, ()),
        (GONE, ()),
        (seen(Phase.SUSPENDED), (RunBound(RUN, UID),)),
        (seen(Phase.SUSPENDED, gone=True), ()),
        (seen(Phase.SUSPENDED, ending=True), ()),
    ],
)
def test_admitted_run_binds_to_observed_object(observation: ObjectState, events: tuple[Event, ...]) -> None:
    assert events_for_observation(builder_with().state, RUN, observation) == events


@pytest.mark.parametrize(
    ("before", "observation", "events"),
    [
        (BOUND, NOTHING_SEEN, ()),
        (BOUND, seen(Phase.SUSPENDED), ()),
        (BOUND, seen(Phase.PENDING), ()),
        (BOUND, seen(Phase.WAITING_FOR_IMAGE, detail="no such image"), (ImageNotPulled(RUN, "no such image"),)),
        (WAITS, seen(Phase.WAITING_FOR_IMAGE, detail="again"), ()),
        (WAITS, seen(Phase.PENDING), (ImageWaitEnded(RUN),)),
        (WAITS, seen(Phase.RUNNING, ObservedAttempt(1, 10)), (ImageWaitEnded(RUN), AttemptStarted(RUN, 1, 10))),
        (
            WAITS,
            seen(Phase.WAITING_FOR_IMAGE, ObservedAttempt(1, 10, 20, 3, "Error"), detail="again"),
            (AttemptStarted(RUN, 1, 10), AttemptEnded(RUN, 1, 20, 3, "Error"), ImageNotPulled(RUN, "again")),
        ),
        (BOUND, seen(Phase.RUNNING, ObservedAttempt(1, 10)), (AttemptStarted(RUN, 1, 10),)),
        (RUNS, seen(Phase.RUNNING, ObservedAttempt(1, 10)), ()),
        (RUNS, seen(Phase.PENDING, ObservedAttempt(1, 10, 20, 3, "Error")), (AttemptEnded(RUN, 1, 20, 3, "Error"),)),
        # Its end was not observed, so its end gets the time of the last record about the run.
        (RUNS, seen(Phase.PENDING), (AttemptEnded(RUN, 1, 1_700_000_000_000, None, "Lost"),)),
        # An observer that missed earlier attempts numbers them from 1 again. The start time shows that this one is new.
        (ENDED_TWICE, seen(Phase.RUNNING, ObservedAttempt(2, 50)), (AttemptStarted(RUN, 2, 50),)),
        (ENDED_TWICE, seen(Phase.RUNNING, ObservedAttempt(1, 50)), (AttemptStarted(RUN, 1, 50),)),
        (ENDED_TWICE, seen(Phase.PENDING, ObservedAttempt(1, 10), ObservedAttempt(2, 30, 40, 3, "Error")), ()),
        (
            BOUND,
            seen(Phase.SUCCEEDED, ObservedAttempt(1, 10, 20, 3, "Error"), ObservedAttempt(2, 30, 40, 0)),
            (
                AttemptStarted(RUN, 1, 10),
                AttemptEnded(RUN, 1, 20, 3, "Error"),
                AttemptStarted(RUN, 2, 30),
                AttemptEnded(RUN, 2, 40, 0, ""),
                RunSucceeded(RUN),
            ),
        ),
        (RUNS, seen(Phase.FAILED, reason="BackoffLimit", detail="x"), (RunFailed(RUN, "BackoffLimit", "x"),)),
        (RUNS, seen(Phase.FAILED), (RunFailed(RUN, "Failed"),)),
        (RUNS, seen(Phase.RUNNING, gone=True), (VANISHED,)),
        (RUNS, GONE, (VANISHED,)),
        (RUNS, seen(Phase.SUCCEEDED, gone=True), (RunSucceeded(RUN),)),
        (RUNS, seen(Phase.FAILED, reason="R", gone=True), (RunFailed(RUN, "R"),)),
        # Another object has its name. If another client started it, it holds the slot until it is gone.
        (RUNS, seen(Phase.SUSPENDED, uid="another"), (REPLACED,)),
        (RUNS, seen(Phase.SUCCEEDED, uid="another"), (REPLACED,)),
        (RUNS, seen(Phase.PENDING, uid="another"), ()),
        (RUNS, seen(Phase.RUNNING, uid="another", ending=True), ()),
        (RUNS, seen(Phase.RUNNING, uid="another", gone=True), (REPLACED,)),
    ],
)  # fmt: skip
def test_bound_run_follows_only_its_own_object(
    before: tuple[Phase, tuple[ObservedAttempt, ...]], observation: ObjectState, events: tuple[Event, ...]
) -> None:
    assert events_for_observation(builder_with(BOUND, before).state, RUN, observation) == events


@pytest.mark.parametrize(
    ("observation", "events"),
    [
        (NOTHING_SEEN, ()),
        (seen(Phase.RUNNING), ()),
        (seen(Phase.RUNNING, ending=True), ()),
        (seen(Phase.RUNNING, gone=True), (RunGone(RUN),)),
        (GONE, (RunGone(RUN),)),
        (seen(Phase.SUSPENDED, uid="another"), (RunGone(RUN),)),
        (seen(Phase.RUNNING, uid="another"), ()),
    ],
)
def test_deleted_run_leaves_when_object_is_gone(observation: ObjectState, events: tuple[Event, ...]) -> None:
    assert events_for_observation(builder_with(BOUND, deleted=True).state, RUN, observation) == events


def test_observation_of_unknown_run_is_ignored() -> None:
    assert events_for_observation(LogBuilder().state, RunId(bytes(10)), seen(Phase.SUCCEEDED)) == ()


def test_repeated_observation_gives_no_events() -> None:
    builder = builder_with(BOUND, RUNS)
    assert events_for_observation(builder.state, RUN, seen(Phase.RUNNING, ObservedAttempt(1, 10))) == ()


def test_run_resumes_after_sidecar_image_wait() -> None:
    builder = builder_with(BOUND, RUNS, (Phase.WAITING_FOR_IMAGE, RUNS[1]))
    assert builder.state.active[RUN].status is RunStatus.IMAGE_PULL_BACK_OFF
    builder.observe(RUN, RUNS[0], *RUNS[1])
    assert builder.state.active[RUN].status is RunStatus.RUNNING
