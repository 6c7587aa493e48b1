"""Counts the alerts in a year of jobs whose runs all succeed, but whose durations vary widely.

    python -m tests.simulation.months.false_faults

Durations are log-normal: with a spread of 10, one run in a hundred takes over ten times the median. No job declares
a deadline, and each has one slot and the default policy. Every fault is false, since nobody needs to act.
"""

import argparse
import sys
from collections import Counter
from math import log
from random import Random
from statistics import NormalDist

from tests.simulation.months.facts import DAY, HOUR, MINUTE, Job, Schedule
from tests.simulation.months.stories import YEAR_2030
from tests.simulation.months.world import World

SPREADS = (3, 10, 30)
WORKLOADS = {
    "five-minute": ("*/5 * * * *", MINUTE),
    "hourly": ("0 * * * *", 10 * MINUTE),
    "nightly": ("0 2 * * *", HOUR),
    "weekly": ("0 3 * * 6", 6 * HOUR),
    "monthly": ("0 4 1 * *", 6 * HOUR),
}
"""The schedule and the median duration."""


def _add_job(world, workload, spread, seed):
    """Returns the job's name, and a list that collects its durations."""
    (expression, median), name, durations = WORKLOADS[workload], f"{workload}-{spread}", []
    random, sigma = Random(f"{seed} {name}"), log(spread) / NormalDist().inv_cdf(0.99)

    def draw():
        durations.append(max(1, round(random.lognormvariate(log(median), sigma))))
        return durations[-1], 0

    world.add(job := Job(name, {"Command": ["work"]}, [Schedule(None, expression)]))
    world.behave_by(job, draw)
    return name, durations


def report(workloads, spreads, days, seed):
    world = World(seed, YEAR_2030)
    with world.simulation:
        jobs = [_add_job(world, each, spread, seed) for each in workloads for spread in spreads]
        world.advance(days * DAY)
        messages = [each.body["data"] for each in world.simulation.notifications]
    faults, notices = (Counter(e["Job"] for each in messages for e in each[name]) for name in ("Began", "Notices"))
    yield f"{'job and spread':16}{'runs':>8}{'longest':>10}{'faults':>8}{'notices':>9}"
    for name, durations in jobs:
        yield f"{name:16}{len(durations):8}{max(durations, default=0) / HOUR:8.1f} h{faults[name]:8}{notices[name]:9}"
    yield f"{faults.total()} false faults and {len(messages)} messages in {days} days"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--days", type=int, default=365)
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument(
        "--jobs", nargs="+", choices=WORKLOADS, default=[*WORKLOADS][1:], help="by default all but five-minute"
    )
    parser.add_argument("--spreads", nargs="+", type=int, default=SPREADS)
    options = parser.parse_args()
    sys.stdout.writelines(f"{line}\n" for line in report(options.jobs, options.spreads, options.days, options.seed))


if __name__ == "__main__":
    main()
