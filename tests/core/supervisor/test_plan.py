"""The plan as a table: desired state, observed state, the last accepted step, and the next step."""

from __future__ import annotations

import pytest

from slimjobs.core.decide.runs.observation import ObjectState
from slimjobs.core.ports import ObservedJob, Phase
from slimjobs.core.supervisor.plan import Step, plan
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.runs.desired import DesiredPhase, DesiredRun

RUN = RunId(b"0123456789")


def existing(phase: Phase = Phase.SUSPENDED, *, ending: bool = False) -> ObjectState:
    return ObjectState(ObservedJob("name", "uid", "c1", RUN, phase, ending), gone=False)


UNSEEN, GONE = ObjectState(None, gone=False), ObjectState(None, gone=True)
VANISHED = ObjectState(existing().job, gone=True)
OTHER_OBJECT = ObjectState(ObservedJob("name", "other", "c1", RUN, Phase.SUSPENDED), gone=False)
EXISTS = DesiredRun(DesiredPhase.EXISTS)
RELEASED, EXPIRES, DELETED = (
    DesiredRun(each, "uid") for each in (DesiredPhase.RELEASED, DesiredPhase.EXPIRES, DesiredPhase.GONE)
)


@pytest.mark.parametrize(
    ("desired", "seen", "accepted", "step"),
    [
        (EXISTS, UNSEEN, None, Step.CREATE),
        (EXISTS, GONE, None, Step.CREATE),
        (EXISTS, VANISHED, None, Step.CREATE),
        (EXISTS, existing(), None, Step.NOTHING),
        (EXISTS, existing(ending=True), None, Step.NOTHING),
        (RELEASED, existing(), None, Step.RELEASE),
        (RELEASED, UNSEEN, None, Step.RELEASE),
        (RELEASED, existing(), Step.RELEASE, Step.NOTHING),
        (RELEASED, existing(Phase.PENDING), None, Step.NOTHING),
        (RELEASED, existing(Phase.RUNNING), None, Step.NOTHING),
        (RELEASED, existing(Phase.SUCCEEDED), None, Step.NOTHING),
        (RELEASED, VANISHED, None, Step.NOTHING),
        (EXPIRES, existing(Phase.SUCCEEDED), None, Step.EXPIRE),
        (EXPIRES, existing(Phase.SUCCEEDED), Step.RELEASE, Step.EXPIRE),
        (EXPIRES, existing(Phase.SUCCEEDED), Step.EXPIRE, Step.NOTHING),
        (EXPIRES, UNSEEN, None, Step.EXPIRE),
        (EXPIRES, GONE, None, Step.NOTHING),
        (DELETED, existing(), None, Step.DELETE),
        (DELETED, existing(Phase.RUNNING), Step.RELEASE, Step.DELETE),
        (DELETED, existing(ending=True), None, Step.DELETE),
        (DELETED, UNSEEN, None, Step.DELETE),
        (DELETED, existing(), Step.DELETE, Step.NOTHING),
        (DELETED, GONE, None, Step.NOTHING),
        (RELEASED, OTHER_OBJECT, None, Step.DELETE),
        (EXPIRES, OTHER_OBJECT, None, Step.DELETE),
        (DELETED, OTHER_OBJECT, None, Step.DELETE),
        (EXPIRES, OTHER_OBJECT, Step.DELETE, Step.NOTHING),
        (None, existing(), None, Step.CHECK_ORPHAN),
        (None, existing(Phase.RUNNING), Step.EXPIRE, Step.CHECK_ORPHAN),
        (None, existing(ending=True), None, Step.NOTHING),
        (None, existing(), Step.DELETE, Step.NOTHING),
        (None, UNSEEN, None, Step.NOTHING),
        (None, VANISHED, None, Step.NOTHING),
    ],
)
def test_next_step(desired: DesiredRun | None, seen: ObjectState, accepted: Step | None, step: Step) -> None:
    assert plan(desired, seen, accepted) is step
