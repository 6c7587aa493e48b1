"""Missing work decides some notifications, and an index's snapshots lack it. A replay must get past their delivery."""

import pytest
from msgspec.structs import replace

from slimjobs.core.audit.archive import replay
from slimjobs.core.audit.archive.index import indexer
from slimjobs.core.audit.archive.index.snapshots import encode_state
from slimjobs.core.ports.orchestrator import Phase
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.definitions import NotifyOutcome, Overrides, Subscription
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.events.notifications import NotificationDelivered
from slimjobs.projections.notifications.tables import unpack_notification
from tests.core.audit.archive.support.archives import read_records
from tests.core.audit.archive.support.indexes import IndexedArchive, folded, shrink_index
from tests.core.decide.support.log_builder import FIB, LogBuilder
from tests.core.node.history.support.logs import finish


def run_and_deliver(builder, customer, phase):
    """Returns the outcomes that the webhook gets."""
    finish(builder, builder.enqueue("fib", Overrides(args=(customer,))), phase)
    outcomes = []
    for webhook, key, packed in list(builder.state.notifications.pending_rows()):
        outcomes.append(outcome := unpack_notification(packed).outcome)
        builder.append((NotificationDelivered(None, "fib", webhook=webhook, notification=key, outcome=outcome),))
    return outcomes


@pytest.mark.parametrize("first_level", [11, EVENT_LEVEL])
def test_recovery_that_waits_for_missing_work_is_indexed_verified_and_replayed(monkeypatch, first_level):
    shrink_index(monkeypatch)
    monkeypatch.setattr(indexer, "MIN_SNAPSHOT_LINES", 1)
    monkeypatch.setattr(indexer, "SNAPSHOT_BYTES_PER_LINE", 10**6)
    builder = LogBuilder()
    builder.append((LevelRaised(first_level),))
    builder.configure({"fib": replace(FIB, notify=(Subscription("team", (NotifyOutcome.RECOVERED,)),))})
    assert run_and_deliver(builder, "acme", Phase.FAILED) == []
    if first_level < EVENT_LEVEL:
        builder.append((LevelRaised(EVENT_LEVEL),))
    assert run_and_deliver(builder, "globex", Phase.SUCCEEDED) == []
    assert run_and_deliver(builder, "acme", Phase.SUCCEEDED) == [NotifyOutcome.RECOVERED]

    archive = IndexedArchive([(each.index, each.record) for each in builder.log]).copy(per_part=1).add_index()

    assert archive.verify().recomputed_snapshots > 5
    records = read_records(archive.store)
    with archive.view() as view:
        for index, _ in records:
            assert encode_state(replay.state_at_index(view, index)) == encode_state(folded(records, index))
