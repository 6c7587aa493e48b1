"""Large groups: how long a node takes to accept and to cancel one, and what the end of an item costs.

python -m tests.bench.groups      only this part of `make bench`
"""

import tempfile
import time

from slimjobs.core.decide.commands import ItemRequest, RunRequest, Trigger
from slimjobs.core.decide.decision import Limits
from slimjobs.core.decide.runs.admission import admit
from slimjobs.core.decide.runs.eviction import with_evictions
from slimjobs.core.decide.runs.group_ends import next_group_step
from slimjobs.core.decide.runs.trigger import decide_trigger
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.events.runs import RunBound, RunSucceeded
from slimjobs.projections.fold import apply_events
from tests.bench.bulk import SETTLE_SECONDS
from tests.bench.table import Row, print_table, with_result
from tests.core.decide.support.log_builder import FIB, LogBuilder, run_of
from tests.support.nodes import Node, configuration

ITEMS = 10_000
BODY = {"Items": [{"Args": [f"photos/{number}.jpg"]} for number in range(ITEMS)]}
JOBS = {"resize": {"Image": "a:1", "Command": ["/bin/true"], "DependsOn": ["absent"]}, "album": {"GroupOf": ["resize"]}}


def cancel(client, group):
    """Cancel a group, and wait for its end."""
    client.request("POST", f"/runs/{group}/cancel")
    while client.request("GET", f"/job/album/{group}?wait=1").body["Status"] != "Failed":
        pass


def microseconds_per_end(size):
    """The processor time to fold an item's end, admit the next one and look at its group.

    It is the mean of `ITEMS` items, which are all enqueued first, so the queue is as long for every size of group.
    """
    log, limits, spent = LogBuilder(), Limits(), 0.0
    log.append((LevelRaised(EVENT_LEVEL),))
    log.configure({"fib": FIB, "batch": Definition(group_of=("fib",), number_parallel_job=ITEMS)})
    state = log.state

    def record(events):
        apply_events(state, events)
        admit(state, ())

    for group in map(run_of, range(ITEMS // size)):
        trigger = Trigger((RunRequest(group, "batch", items=(ItemRequest(),) * size),), internal=True)
        record(decide_trigger(state, trigger, limits, False, state.at).events)
    for group in list(state.groups):
        began, end = time.process_time(), ()
        while not end:
            item = next(iter(state.groups[group].running))
            record(with_evictions(state, (RunBound(item, "uid"), RunSucceeded(item)), limits))
            end = next_group_step(state, limits)
        spent += time.process_time() - began
        record(end)
    return 1e6 * spent / ITEMS


def main():
    accepted, settings = {}, {"SlimFaas__JobsConfiguration": configuration(JOBS)}
    with tempfile.TemporaryDirectory() as directory, Node({**settings, "SlimData__Directory": directory}) as node:
        for _ in range(4):
            began = time.perf_counter()
            group = node.client.request("POST", "/job/album", BODY).body["Id"]
            accepted[group] = time.perf_counter() - began
            node.settle(SETTLE_SECONDS)
        began = time.perf_counter()
        cancel(node.client, next(iter(accepted)))
        cancelled = time.perf_counter() - began
    slowest = max(accepted.values())
    small, large = microseconds_per_end(10), microseconds_per_end(ITEMS)
    return [
        Row(
            f"accepting a group of {ITEMS:,} items, slowest of four",
            f"{slowest:.2f} s",
            with_result("under 1 s", slowest < 1, "it is parsed, checked and folded as one record"),
        ),
        Row("cancelling it, until it has ended", f"{cancelled:.1f} s", ""),
        Row(f"an item's end in a group of 10, and of {ITEMS:,}", f"{small:.0f} µs, {large:.0f} µs", "the same"),
    ]


if __name__ == "__main__":
    print_table("Groups", main())
