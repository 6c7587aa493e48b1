"""`slimjobs.testing`: the processor time of a simulation. It fails if that grows with the period instead of the runs.

python -m tests.bench.virtual_time
"""

from datetime import timedelta

from slimjobs.testing import Simulation
from tests.bench.cpu_time import children_seconds
from tests.bench.table import Row, print_table

MAX_RATIO = 1.5


def measure(expressions, days, **settings):
    """The processor seconds of the start and of the period, and the number of runs. Each expression gets a job."""
    schedules = {f"job-{at}": [{"Schedule": each}] for at, each in enumerate(expressions)}
    configuration = {"Configurations": {job: {"Command": ["true"]} for job in schedules}, "Schedules": schedules}
    began = children_seconds()
    with Simulation(configuration, settings=settings) as simulation:
        started = children_seconds()
        simulation.advance(timedelta(days=days))
        return started - began, children_seconds() - started, len(simulation.attempts)


def main():
    start, week, week_runs = measure([f"{2 * at} * * * *" for at in range(30)], 7)
    _, year, year_runs = measure(["30 2 * * *"], 365)
    # Retention takes at most one snapshot for each day that has a run, so these two get equally many.
    _, decades, decades_runs = measure(["30 2 1 * *"], 11_100)
    _, idle, _ = measure(["30 2 29 2 *"], 365)
    assert decades_runs == year_runs == 365
    assert decades <= MAX_RATIO * year, f"the same runs take {decades / year:.1f} times as long in 30 years as in one"
    return [
        Row("the start", f"{start:.2f} s", "1 s"),
        Row(f"a week of 30 hourly jobs, {week_runs:,} runs", f"{week:.1f} s", "15 s"),
        Row("a year of one nightly job", f"{year:.1f} s", "3 s"),
        Row("as many runs in 30 years", f"{decades:.1f} s", f"at most {MAX_RATIO:g} times the year"),
        Row("a year without a run", f"{idle:.2f} s", ""),
    ]


if __name__ == "__main__":
    print_table("Simulations in virtual time", main())
