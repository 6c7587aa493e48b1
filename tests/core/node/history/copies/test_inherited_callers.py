"""Tries and retries get their caller and trust from an original that a joining node learns of only later."""

from contextlib import closing

import pytest

from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.actors import Actor, ActorKind, sole_actor
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.record import Record, encode_record
from slimjobs.projections.fold import apply
from slimjobs.projections.history.views import RunFilter
from tests.core.decide.support.log_builder import FIB, LogBuilder, WrittenRecord, run_of
from tests.core.node.history.support.logs import LoggedDirectory
from tests.core.node.history.support.oracle import ids_of

FIRST, SECOND, THIRD, RETRY = RUNS = [run_of(number) for number in range(1, 5)]


def write(builder, cause, *events, actor=None):
    record, index = Record(builder.now, cause, events, sole_actor(actor)), builder.state.index + 1
    builder.log.append(WrittenRecord(index, encode_record(record), record))
    apply(builder.state, index, builder.log[-1].payload, record)


@pytest.mark.parametrize("via_joined_peer", [False, True])
@pytest.mark.parametrize("kind", [ActorKind.INTERNAL, ActorKind.EXTERNAL])
def test_copy_completes_the_tries_after_the_snapshot(tmp_path, kind, via_joined_peer):
    builder = LogBuilder()
    builder.append((LevelRaised(3),))
    builder.configure({"fib": FIB})
    number = builder.state.current["fib"]
    with closing(LoggedDirectory(tmp_path, builder)) as log:
        write(builder, kind.lower(), runs.RunEnqueued(FIRST, "fib", number), actor=Actor(kind, user="alice"))
        early = log.snapshot() + 1
        for requeues, (old, new) in enumerate([(FIRST, SECOND), (SECOND, THIRD)], 1):
            next_try = runs.RunEnqueued(new, "fib", number, retry_of=old, requeues=requeues)
            write(
                builder, "orchestrator", runs.RunAdmitted(old), runs.RunFailed(old, "Failed", requeued_as=new), next_try
            )
        retry = runs.RunEnqueued(RETRY, "fib", number, retry_of=THIRD)
        write(builder, "internal", retry, actor=Actor(ActorKind.INTERNAL, user="bob"))
        log.first = log.snapshot() + 1 if via_joined_peer else early
        log.store.catch_up(log.write())
        for first in (early, 1):
            with closing(log.peer(first)) as peer:
                log.store.copy_from(peer)
        with log.history() as reader:
            assert ids_of(reader.runs(RunFilter(caller="alice"), 9).value) == [THIRD, SECOND, FIRST]
            assert [row.trusted for row in reader.tables.runs(RUNS)] == [kind is ActorKind.INTERNAL] * 4
