"""The slices in which the history maps a log that it has fallen behind."""

from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.runs import RunEnqueued
from slimjobs.projections.history.rules import locate, slices


def test_short_records_with_many_values_are_not_held_together():
    dense = Overrides(args=("ab",) * 1000)
    records = [(index, Record(0, "", (RunEnqueued(index.to_bytes(10), "fib", 1, dense),))) for index in range(80)]
    lengths = list(map(len, slices(locate(records))))
    assert sum(lengths) == len(records)
    assert max(lengths) * dense.decoded_bytes < 1 << 20
