"""Random histories with batches, priorities, delays, dependencies, deletions and cancellations are reproduced."""

from random import Random

import msgspec

from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.runs import RunAdmitted, RunDue
from tests.core.audit.what_if.support.reproduction import check_reproduced
from tests.core.decide.support.log_builder import CONFIGURATIONS, LogBuilder

CAUSES = {RunDue: "time", RunAdmitted: "surroundings"}
"""The cause that a leader gives a record, by its first event."""


def random_history(rng):
    builder = LogBuilder()
    builder.append((LevelRaised(2),))
    builder.configure(CONFIGURATIONS[0])
    for _ in range(120):
        builder.run_steps([(rng.randrange(100), rng.randrange(100), rng.randrange(100))])
        for name in sorted({"db", "web"} - builder.observed):
            builder.depend(name, name in builder.state.dependencies and builder.state.dependencies[name].ready)
        builder.wait(rng.choice([0, 0, 0.005, 0.1]))
        if builder.runs and rng.random() < 0.05:
            builder.cancel(rng.choice(builder.runs)[1])
    return [
        (each.index, msgspec.structs.replace(each.record, cause=CAUSES.get(type(each.record.events[0]), "internal")))
        for each in builder.log
    ]


def test_random_histories_are_reproduced():
    assert sum(check_reproduced(random_history(Random(seed))) for seed in range(12)) > 100
