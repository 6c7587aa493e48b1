"""A store has successors, skips and the schedules of retries, whoever wrote it and wherever its rows came from."""

from contextlib import closing

import msgspec
import pytest

from slimjobs.core.node.history.copies import transfer
from slimjobs.core.node.history.offline import open_history
from slimjobs.core.node.history.queries.conditions import Scope
from slimjobs.core.node.history.store import upgrade
from slimjobs.core.node.history.store.trimming import trim_by_age, trim_by_size
from slimjobs.eventlog.events import schedules
from slimjobs.eventlog.events.cluster import ClockReset, LevelRaised
from slimjobs.eventlog.events.definitions import Source, Visibility
from slimjobs.eventlog.events.roles import EXTERNAL, Grant, Rights, Role
from slimjobs.eventlog.events.runs import RunEnqueued
from slimjobs.eventlog.events.schedules import SkipReason, schedule_id_text
from slimjobs.projections.history.views import ChangeFilter, RunFilter, SkipFilter
from tests.core.decide.support.log_builder import FIB, LogBuilder, run_of
from tests.core.node.history.support.logs import LoggedDirectory
from tests.core.node.history.support.oracle import all_pages, ids_of

OLD, NEW = b"schedule-1", b"schedule-2"
RUNS = [run_of(number) for number in (101, 102, 103)]
SUCCESSORS = {schedule_id_text(OLD): schedule_id_text(NEW), schedule_id_text(NEW): None}
SKIPS = [(4000, 6000, "NoLeader"), (2000, 3000, "Overlap")]


def added(schedule):
    return schedules.ScheduleAdded(schedule, "fib", Source.CONFIGURATION, schedules.Plan("* * * * * *", "UTC"), 1000)


def skipped(schedule, first, last, reason):
    return schedules.ScheduleSkipped(schedule, first, last, (last - first) // 1000 + 1, reason, last + 1000, "", "fib")


@pytest.fixture
def log(tmp_path):
    """A schedule's run is retried twice. Then it skips, is edited, skips again and is removed."""
    builder = LogBuilder()
    builder.append((LevelRaised(9),))
    builder.configure({"fib": msgspec.structs.replace(FIB, visibility=Visibility.PRIVATE)})
    number = builder.state.definition_for("fib").number
    with closing(LoggedDirectory(tmp_path, builder)) as log:
        builder.append((added(OLD),))
        for run, original in zip(RUNS, [None, *RUNS], strict=False):
            fired = () if original else (schedules.ScheduleFired(OLD, 1000, run, 2000),)
            builder.append((RunEnqueued(run, "fib", number, retry_of=original, scheduled_at=1000), *fired))
            builder.delete("fib", run)
        builder.append((skipped(OLD, 2000, 3000, SkipReason.OVERLAP),))
        builder.append((schedules.ScheduleRemoved(OLD, "fib", NEW), added(NEW)))
        log.snapshot()
        builder.append((skipped(NEW, 4000, 6000, SkipReason.NO_LEADER),))
        builder.append((schedules.ScheduleRemoved(NEW, "fib"),))
        log.store.catch_up(log.write())
        yield log


def as_released(log):
    """Removes from the store what release 0.9.0 does not write."""
    connection = log.store.writer.tables.connection
    connection.executescript(
        "DROP TRIGGER drop_origin; DROP TRIGGER drop_edit; DROP TABLE origins; DROP TABLE edits; DROP TABLE skips"
    )
    connection.create_function("released", 1, lambda body: msgspec.msgpack.encode(msgspec.msgpack.decode(body)[:12]))
    connection.execute("UPDATE changes SET body = released(body)")
    meta = msgspec.msgpack.decode(connection.execute("SELECT body FROM meta").fetchone()[0])
    del meta["is_upgraded"], meta["progress"]["level"]
    connection.execute("UPDATE meta SET body = ?", (msgspec.msgpack.encode(meta),))
    log.store.close()


def take_step(log):
    log.store.advance(log.write())
    return log.store.writer.index < 0 or log.store.writer.continue_upgrade()


def successors(reader):
    return {row.name: row.successor for row in all_pages(reader.changes, ChangeFilter()) if row.action == "Removed"}


def skips(reader, **filters):
    return [(row.instant, row.until, row.reason) for row in all_pages(reader.skips, SkipFilter(**filters), 1)]


def assert_complete(reader):
    assert ids_of(all_pages(reader.runs, RunFilter(schedule=OLD))) == RUNS[::-1]
    assert successors(reader) == SUCCESSORS
    assert skips(reader) == SKIPS


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("steps_before_crash", [0, 1, 2, 5, 10, 20, 25])
def test_released_store_is_completed_from_the_log(log, monkeypatch, steps_before_crash):
    monkeypatch.setattr(upgrade, "STEP_BYTES", 1)
    as_released(log)
    for _ in range(steps_before_crash):
        assert take_step(log)
    log.store.close()
    while take_step(log):
        pass
    log.store.close()
    assert not take_step(log)
    with log.history() as reader:
        assert_complete(reader)


def test_only_what_the_log_has_dropped_stays_unknown(log):
    as_released(log)
    log.drop_before(log.snapshots[0] + 1)
    while take_step(log):
        pass
    later = b"schedule-3"
    log.builder.append((added(later),))
    log.builder.append((schedules.ScheduleRemoved(later, "fib"),))
    with log.history() as reader:
        assert ids_of(all_pages(reader.runs, RunFilter(schedule=OLD))) == RUNS[::-1]
        assert successors(reader) == SUCCESSORS | {schedule_id_text(OLD): msgspec.UNSET, schedule_id_text(later): None}
        assert skips(reader) == SKIPS[:1]


def test_command_reads_a_released_store_without_changing_it(log):
    as_released(log)
    before = log.store.path.read_bytes()
    with open_history(log.directory) as reader:
        assert_complete(reader)
    assert log.store.path.read_bytes() == before


@pytest.mark.parametrize("chunk_bytes", [1, transfer.CHUNK_BYTES])
def test_copy_from_a_peer_has_all_facts(log, monkeypatch, chunk_bytes):
    monkeypatch.setattr(transfer, "CHUNK_BYTES", chunk_bytes)
    with closing(log.peer(log.snapshot() + 1)) as joined:
        joined.copy_from(log.store)
        with joined.reading() as reader:
            assert_complete(reader)


def test_skips_are_filtered(log):
    with log.history() as reader:
        assert skips(reader, job="fib", from_ms=3000) == SKIPS
        assert skips(reader, from_ms=3001) == SKIPS[:1]
        assert skips(reader, schedule=OLD) == SKIPS[1:]
        assert skips(reader, job="other") == []


def test_skips_of_a_private_job_need_a_role_that_reads_it(log):
    for scope, expected in (
        (Scope(Rights(False, Grant(Role.READ, "nora", ("fib",)))), SKIPS),
        (Scope(Rights(False, Grant(Role.READ, "nora", ("other",)))), []),
        (Scope(Rights(False, Grant(Role.TRIGGER, "nora"))), []),
        (Scope(EXTERNAL, frozenset({"fib"})), []),
    ):
        with log.history(scope=scope) as reader:
            assert skips(reader) == expected, scope


def test_clock_reset_voids_later_skipped_times(log):
    log.builder.append((ClockReset(log.builder.now, 2500),))
    with log.history() as reader:
        assert skips(reader) == [(2000, 2500, "Overlap")]


def test_skips_are_trimmed_before_later_runs(log):
    log.builder.wait(10)
    later = log.builder.enqueue("fib")
    log.builder.delete("fib", later)
    with log.history() as reader:
        while skips(reader):
            assert trim_by_size(log.store.writer, 1)
        assert ids_of(all_pages(reader.runs, RunFilter())) == [later]


def test_trimming_by_age_leaves_nothing_behind(log):
    while trim_by_age(log.store.writer, log.builder.now + 1, log.write() + 1):
        pass
    for table in ("skips", "origins", "edits"):
        assert log.store.writer.tables.number(f"SELECT count(*) FROM {table}") == 0, table
