"""A log with one scheduled run a day, beside a run that waits for a month. It is the same each time."""

from slimjobs.eventlog.events import cluster, queues, runs, schedules
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, Overrides, Source
from slimjobs.eventlog.events.record import Record
from tests.core.audit.archive.support.archives import AT, run_id

DAY_MS = 86_400_000
MIDNIGHT = AT // DAY_MS * DAY_MS
HOLDER, WAITING, RETRY, SCHEDULE = (name * 10 for name in (b"h", b"w", b"r", b"s"))

_SECRET = Overrides(environments=(EnvironmentVariable("PASSWORD", "hunter2"),))
_ON_DAY = {
    1: [cluster.DependencyChanged("db", True)],
    2: [runs.RunEnqueued(HOLDER, "slow", 2), runs.RunAdmitted(HOLDER), runs.RunBound(HOLDER, "uid")],
    3: [cluster.DependencyChanged("db", False, "it is down")],
    8: [runs.RunEnqueued(WAITING, "slow", 2, _SECRET)],
    12: [cluster.DependencyChanged("db", True)],
    15: [queues.QueuePaused("slow")],
    18: [queues.QueueResumed("slow")],
    38: [runs.RunDeleted(HOLDER)],
    39: [runs.RunGone(HOLDER), runs.RunAdmitted(WAITING)],
    40: [runs.RunFailed(WAITING, "Error"), runs.RunsExpired((WAITING,))],
    44: [runs.RunEnqueued(RETRY, "slow", 2, _SECRET, retry_of=WAITING), runs.RunAdmitted(RETRY)],
}


def days_of_runs(days):
    """The records with their indices. The run of day N has the id `run_id(N)`."""
    return list(enumerate(_records(days), 1))


def _records(days):
    declared = (
        cluster.DefinitionDeclared(1, "daily", Source.CONFIGURATION, Definition(command=("true",))),
        cluster.DefinitionDeclared(2, "slow", Source.CONFIGURATION, Definition(command=("true",), depends_on=("db",))),
        schedules.ScheduleAdded(SCHEDULE, "daily", Source.API, schedules.Plan("0 0 * * *", "UTC"), MIDNIGHT + DAY_MS),
    )
    yield Record(AT, "internal", (cluster.ClusterFounded("c1"), cluster.LevelRaised(3), *declared))
    for day in range(1, days + 1):
        run, at = run_id(day), MIDNIGHT + day * DAY_MS
        fired = schedules.ScheduleFired(SCHEDULE, at, run, at + DAY_MS)
        yield Record(at, "schedule s", (runs.RunEnqueued(run, "daily", 1), fired, runs.RunAdmitted(run)))
        yield Record(at + 1000, "orchestrator", (runs.RunFailed(run, "Error"), runs.RunsExpired((run,))))
        if day in _ON_DAY:
            yield Record(at + 2000, "internal", tuple(_ON_DAY[day]))
        if day == 25:
            yield Record(at + 10 * DAY_MS, "time", (cluster.Checkpoint(),))
            yield Record(at + 3000, "internal", (cluster.ClockReset(at + 10 * DAY_MS, at + 3000),))
