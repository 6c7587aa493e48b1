"""The admission of follow-ups when several runs end in one record, and the follow-ups of CronJobs."""

import msgspec
import pytest

from slimjobs.core.decide.runs.eviction import with_evictions
from slimjobs.core.decide.runs.follow_ups import decide_follow_ups
from slimjobs.core.decide.runs.trigger import decide_trigger
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.eventlog.events.runs import FollowUpDropped, RunFailed
from tests.core.decide.support.discovery import Cluster, valid
from tests.core.decide.support.log_builder import FIB, LogBuilder


def fail_together(builder, runs):
    def decide(trigger, _):
        return decide_trigger(builder.state, trigger, builder.limits, False, builder.now)

    events = with_evictions(builder.state, tuple(RunFailed(run, "Error") for run in runs), builder.limits)
    events += decide_follow_ups(builder.state, events, decide)
    builder.append(events)
    return events


@pytest.mark.parametrize("ending", range(3))
@pytest.mark.parametrize("earlier", range(5))
def test_follow_ups_keep_cap_and_order(earlier, ending):
    builder = LogBuilder()
    builder.configure({"fib": FIB, "first": msgspec.structs.replace(FIB, number_parallel_job=3, on_failure=("fib",))})
    targets, parents = [builder.enqueue("fib") for _ in range(earlier)], [builder.enqueue("first") for _ in range(3)]
    fail_together(builder, parents + targets[:ending])  # the log checker sees the cap and the order
    assert list(builder.log_checker.idle_slots(())) == []
    assert len(builder.state.active) + len(builder.state.queued) == max(earlier - ending, 0) + 3


def test_follow_ups_of_one_record_share_the_limit():
    builder = LogBuilder()
    target = msgspec.structs.replace(FIB, max_queued_jobs=1, depends_on=("db",))
    builder.configure({"fib": target, "first": msgspec.structs.replace(FIB, on_failure=("fib",))})
    parents = [builder.enqueue("first") for _ in range(2)]
    assert [each.run for each in fail_together(builder, parents) if type(each) is FollowUpDropped] == parents[1:]


@pytest.fixture
def cluster():
    cluster = Cluster()
    cluster.log.append((LevelRaised(2),))
    return cluster


def starts(*targets):
    return Definition(command=("run",), on_success=targets)


def test_cron_job_may_start_any_defined_job(cluster):
    cluster.configure(last=starts())
    cluster.find(valid("first", starts("second")), valid("second", starts("last")))
    assert (cluster.log.state.refused, cluster.in_force("first")) == ({}, (Source.ANNOTATION, starts("second")))


def test_refused_cron_job_is_no_target(cluster):
    found = valid("first", starts("second")), valid("second", starts("absent"))
    cluster.find(*found)
    assert cluster.log.state.refused == {
        "first": ("the annotation SlimFaas/OnSuccess: 'second' is not defined",),
        "second": ("the annotation SlimFaas/OnSuccess: 'absent' is not defined",),
    }
    assert cluster.find(*found) == ()


def test_cycle_leaves_the_last_definitions_in_force(cluster):
    cluster.find(valid("first", starts("second")), valid("second", starts()))
    cluster.find(valid("first", starts("second")), valid("second", starts("first")))
    assert cluster.log.state.refused["second"][0].endswith("cycle: second -> first -> second")
    assert cluster.in_force("second") == (Source.ANNOTATION, starts())
