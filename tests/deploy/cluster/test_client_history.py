"""The linearizability checks detect stale and wrong responses."""

from __future__ import annotations

import pytest

from slimjobs.eventlog.events.cluster import DefinitionDeclared
from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.eventlog.events.record import Record, encode_record
from slimjobs.eventlog.events.runs import RunEnqueued, RunId, run_id_text
from slimjobs.eventlog.raft import Index
from slimjobs.projections.fold import apply
from slimjobs.projections.state import State
from tests.deploy.cluster.support.client_history import (
    ListedRuns,
    ResponseInfo,
    ShownRun,
    contradiction,
    stale_responses,
)

RUN = RunId(b"0123456789")
ID = run_id_text(RUN)


def response(sent_at: float, received_at: float, index: int) -> ResponseInfo:
    return ResponseInfo(0, sent_at, received_at, index)


def test_stale_response_is_detected() -> None:
    first, meanwhile, later, stale = response(0, 1, 7), response(0.5, 2, 5), response(2, 3, 7), response(1.1, 1.2, 6)
    assert list(stale_responses([first, meanwhile, later])) == []
    assert list(stale_responses([later, stale, meanwhile, first])) == [(first, stale)]


def state_with_a_run() -> State:
    state = State()
    events = (
        DefinitionDeclared(1, "true", Source.CONFIGURATION, Definition()),
        RunEnqueued(RUN, "true", 1),
    )
    record = Record(1, "test", events)
    apply(state, Index(1), encode_record(record), record)
    return state


ONE = response(0, 1, 1)
WRONG = (ListedRuns("true", (), ONE), ShownRun("true", ID, "Running", ONE), ShownRun("true", ID, None, ONE))
RIGHT = (
    ListedRuns("true", ((ID, "Queued"),), ONE),
    ShownRun("true", ID, "Queued", ONE),
    ShownRun("other", ID, None, ONE),
)


@pytest.mark.parametrize("observation", WRONG)
def test_wrong_read_is_a_contradiction(observation: ListedRuns | ShownRun) -> None:
    assert contradiction(state_with_a_run(), observation)


@pytest.mark.parametrize("observation", RIGHT)
def test_correct_read_is_no_contradiction(observation: ListedRuns | ShownRun) -> None:
    assert not contradiction(state_with_a_run(), observation)
