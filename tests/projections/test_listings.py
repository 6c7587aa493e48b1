"""The state can tell whether an item may have been listed after a read."""

import pytest
from msgspec.structs import replace

from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.events.schedules import Plan, ScheduleAdded, ScheduleId, ScheduleSkipped, SkipReason
from slimjobs.projections.snapshot import restore, snapshot_frames
from slimjobs.projections.work.listings import MAX_LISTINGS, Listings
from tests.core.decide.support.log_builder import FIB, LogBuilder

SCHEDULE = ScheduleId(b"s" * 10)


@pytest.mark.parametrize("window", [0, 3600])
def test_skipped_time_is_backdated_only_for_the_reads_between_its_time_and_its_record(window):
    builder = LogBuilder()
    builder.append((LevelRaised(EVENT_LEVEL),))
    builder.configure({"fib": replace(FIB, catch_up_seconds=window) if window else FIB, "other": FIB})
    state, due = builder.state, builder.now + 1000
    builder.append((ScheduleAdded(SCHEDULE, "fib", Source.API, Plan("* * * * *", "UTC"), due),))
    reads = [(state.index, state.at)]
    builder.now = due + 1000
    builder.enqueue("other")
    reads.append((state.index, state.at))
    builder.now += 1000
    instants = (due,) if window else ()
    builder.append((ScheduleSkipped(SCHEDULE, due, due, 1, SkipReason.NO_LEADER, due + 60_000, instants=instants),))
    reads.append((state.index, state.at))
    assert [state.listings.has_backdated("fib", *each) for each in reads] == [False, True, False]
    assert [state.listings.has_any("fib", index) for index, _ in reads] == [True, True, False]
    assert not state.listings.has_backdated("other", *reads[1])
    restored = restore(snapshot_frames(state)).listings
    assert [restored.has_backdated("fib", *each) for each in reads] == [True, True, False]


@pytest.mark.parametrize(("job", "at"), [("busy", 5), ("job {}", 20)], ids=["backdated", "jobs"])
def test_what_is_forgotten_counts_as_changed(job, at):
    listings = Listings()
    listings.begin_record(1, previous_at=10)
    listings.note("fib", 20)
    for index in range(2, MAX_LISTINGS + 3):
        listings.begin_record(index, previous_at=10)
        listings.note(job.format(index), at)
    assert listings.has_backdated("fib", after=0, until=10)
    assert not listings.has_any("fib", after=2)
