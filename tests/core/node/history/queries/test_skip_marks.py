"""The skipped times in the lanes of the overview: very many of them, and what older ones cost."""

from slimjobs.core.node.history.queries import skip_marks
from slimjobs.eventlog.events.schedules import SkipReason
from slimjobs.eventlog.utc import DAY_MS, HOUR_MS
from slimjobs.projections.history.mapping import NewRows
from slimjobs.projections.history.marks import Mark, MarkKind
from slimjobs.projections.history.rows import StoredSkip
from tests.core.node.history.support.lanes import NOW, TODAY, instructions, lane
from tests.core.node.history.support.stored_runs import store_of


def add_skips(history, ranges):
    """Each range is its first and last time and their number. It has a schedule of its own, of a name under Default."""
    rows = [
        StoredSkip(seq, last, "report", seq.to_bytes(10), first, last, SkipReason.NO_LEADER, False, count)
        for seq, (first, last, count) in enumerate(ranges, 1)
    ]
    history.tables.save(NewRows(skips=rows))


def test_each_customer_of_an_outage_is_counted(tmp_path):
    first, last = NOW - 5 * HOUR_MS, NOW - HOUR_MS
    with store_of(tmp_path, []) as reader:
        add_skips(reader(), [(first, last, 5)] * 10_000)
        assert lane(reader(), "default") == [Mark(MarkKind.SKIPPED, first, last, 50_000)]
        assert lane(reader(), "dump") == []


def test_skips_beyond_the_limit_are_added_up_without_a_gap(tmp_path, monkeypatch):
    for name, value in (("CHUNK_ROWS", 3), ("MAX_READ_SKIPS", 10), ("MIN_READ_SKIPS_PER_JOB", 5)):
        monkeypatch.setattr(skip_marks, name, value)
    times = range(NOW - DAY_MS, NOW, 600_000)
    with store_of(tmp_path, []) as reader:
        add_skips(reader(), [(at, at, 1) for at in times])
        assert lane(reader(), "default") == [Mark(MarkKind.SKIPPED, times[0], times[-1], len(times))]


def test_skips_before_the_axis_are_not_read(tmp_path):
    old = TODAY.from_ms - 1
    with store_of(tmp_path, []) as reader:
        add_skips(reader(), [(old, old, 1)] * 20_000 + [(NOW, NOW, 1)])
        assert [mark.count for mark in lane(reader(), "default")] == [1]
        assert 100 * instructions(reader(), lambda history: lane(history, "default")) < 20_000
