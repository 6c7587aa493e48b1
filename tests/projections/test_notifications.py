"""The notifications that follow from orders of events which a running service seldom has."""

import json

import pytest

from slimjobs.core.configuration.fields.webhooks import WebhookFormat
from slimjobs.core.decide.recovery import recover
from slimjobs.core.node.notifications.links import NotificationLinks
from slimjobs.core.node.notifications.messages import render
from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.cluster import ClusterFounded, DefinitionDeclared, LevelRaised
from slimjobs.eventlog.events.definitions import Definition, NotifyOutcome, Source, Subscription
from slimjobs.eventlog.events.record import Record
from slimjobs.projections.fold import apply
from slimjobs.projections.notifications.tables import unpack_notification
from slimjobs.projections.snapshot import restore, snapshot_frames
from slimjobs.projections.state import State

FIRST, SECOND, THIRD = (runs.RunId(bytes([each] * 10)) for each in range(3))


def folded(state, *events):
    """The state after a record of these events, read back from a snapshot."""
    apply(state, state.index + 1, b"", Record(1000, "test", events))
    return restore(snapshot_frames(state))


def declared(level, *outcomes):
    definition = Definition(number_parallel_job=3, notify=(Subscription("app", outcomes),))
    job = DefinitionDeclared(1, "job", Source.CONFIGURATION, definition)
    return folded(State(), ClusterFounded("c"), LevelRaised(level), job)


def messages(state):
    rows = state.notifications.pending_rows()
    return [render(unpack_notification(packed), NotificationLinks(), {}) for *_, packed in rows]


@pytest.mark.parametrize(("level", "first_id"), [(6, None), (7, "a" * 16)])
def test_first_id_is_never_a_later_try(level, first_id):
    state = folded(declared(level, NotifyOutcome.FAILED), runs.RunEnqueued(FIRST, "job", 1))
    for requeues, (failed, following) in enumerate([(FIRST, SECOND), (SECOND, THIRD)], 1):
        state = folded(state, runs.RunAdmitted(failed))
        next_try = runs.RunEnqueued(following, "job", 1, retry_of=failed, requeues=requeues)
        state = folded(state, runs.RunFailed(failed, "Error", requeued_as=following), next_try)
        state = folded(state, runs.RunsExpired((failed,)), *([LevelRaised(7)] if state.level < 7 else []))
    [message] = messages(folded(state, runs.RunAdmitted(THIRD), runs.RunFailed(THIRD, "Error")))
    assert json.loads(message.body(WebhookFormat.STANDARD))["data"]["FirstId"] == first_id


def test_stopping_runs_notify_once_after_a_deletion_or_a_recovery():
    state = declared(7, NotifyOutcome.FAILED, NotifyOutcome.CANCELLED)
    for run in (FIRST, SECOND, THIRD):
        state = folded(state, runs.RunEnqueued(run, "job", 1), runs.RunAdmitted(run), runs.RunBound(run, "uid"))
    state = folded(state, runs.RunStopping(FIRST, runs.CANCELLED), runs.RunStopping(SECOND, runs.CANCELLED))
    assert not messages(state)
    state = folded(state, runs.RunDeleted(FIRST))
    state = folded(state, *recover(state, "new", "node", 1))
    assert [(each.subject, each.text) for each in messages(state)] == [
        ("job was cancelled", "Run job/aaaaaaaaaaaaaaaa was deleted before its end"),
        ("job was cancelled", "Run job/aeaqcaibaeaqcaib was cancelled"),
        ("job failed", "Run job/aibaeaqcaibaeaqc failed: ClusterRecovered"),
    ]
