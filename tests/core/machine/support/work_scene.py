"""One node whose runs go on until the test ends them, for following its list of what needs attention over days."""

from collections import Counter
from itertools import count

from msgspec.structs import replace

from slimjobs.core import ports
from slimjobs.core.decide import commands
from slimjobs.core.machine.attention.missing_work import MissingWork
from slimjobs.core.machine.requests.queries import ShowAttention, ShowCluster, ShowGauges
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.machine.stepping import at_once
from slimjobs.eventlog.events.definitions import Definition, Overrides, Source, Visibility
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.projections.snapshot import restore, snapshot_frames, state_hash
from tests.compatibility import frozen_logs
from tests.simulation.engine.world import World

MINUTE, HOUR, DAY = 60, 3600, 86_400
MIDNIGHT_MS = 1_700_006_400_000  # 2023-11-15, the first in a world
JOB = Definition(command=("run",), visibility=Visibility.PUBLIC, backoff_limit=0)


def plan(expression, *args, **fields):
    return Plan(expression, "UTC", Overrides(args=args or None), **fields)


class Scene:
    """It begins at midnight. `schedules` and `jobs` are by name; without `jobs`, there is only `dump`."""

    def __init__(self, schedules=(), jobs=None, pools=(), min_hold_seconds=(), **settings):
        self.jobs, self.pools = jobs or {"dump": JOB}, tuple(pools)
        self.min_hold_seconds = tuple(min_hold_seconds)
        self.world = World(self.jobs, MachineSettings(**settings))
        self.world.orchestrator._caps = dict.fromkeys(self.jobs, 100)
        self._publish, self.world.orchestrator._change = self.world.orchestrator._change, self._with_times
        self._started_at = {}
        self.starts_programs = True
        self._ids = count(1)
        self._flush()
        self._pass(MIDNIGHT_MS - self.world.now.wall_ms)
        self.declare(schedules)

    @property
    def state(self):
        return self.world.machine.state

    def declare(self, schedules):
        """A sequence has the schedules of `dump`."""
        self.schedules = schedules if isinstance(schedules, dict) else {"dump": tuple(schedules)}
        self.send(self._configuration())

    def _configuration(self):
        definitions = {name: commands.DeclaredDefinition(job, Source.CONFIGURATION) for name, job in self.jobs.items()}
        return commands.Configure(definitions, self.schedules, pools=self.pools, min_hold_seconds=self.min_hold_seconds)

    def schedule(self, number=0, job="dump"):
        return list(self.state.schedules.of(job))[number].schedule

    def new_id(self):
        return b"id-%07d" % next(self._ids)

    def send(self, command):
        token = self.world.call(command)
        self._flush()
        result = self.world.value_of(token)
        assert isinstance(result, commands.Result), result
        return result

    def trigger(self, *args, job="dump", internal=True, overrides=None, **fields):
        request = commands.RunRequest(self.new_id(), job, overrides or Overrides(args=args or None), **fields)
        return self.send(commands.Trigger((request,), internal=internal)).runs[0]

    def wait(self, seconds):
        """Let time pass, and stop at each due time."""
        end = self.world.now.wall_ms + 1000 * seconds
        while (now := self.world.now.wall_ms) < end:
            due, _ = self.state.schedules.next_due() or (end, None)
            self._pass(min(max(due, now + 1), end) - now)

    def outage(self, seconds):
        self.world.now = replace(self.world.now, wall_ms=self.world.now.wall_ms + 1000 * seconds)
        call, self.world.call = self.world.call, lambda _: call(self._configuration())  # the node starts with this one
        self.world.crash()
        del self.world.call
        self._flush()

    def upgrade_from(self, frozen_log, seconds=0):
        """Go on with an old log of the same jobs and schedules, so many seconds after its last record."""
        self.world.disk = frozen_logs.disk_of(frozen_log)
        self.world.now = replace(self.world.now, wall_ms=frozen_logs.state_of(frozen_log).at)
        self._ids = count(1000)
        self.outage(seconds)
        return self

    def active(self, job="dump"):
        return [run for run, each in self.state.active.items() if each.job == job]

    def succeed(self, run=None, job="dump"):
        return self._end(run or self.active(job)[0], succeeds=True)

    def fail(self, run=None, job="dump"):
        return self._end(run or self.active(job)[0], succeeds=False)

    def _end(self, run, succeeds):
        (name,) = (name for name, each in self.world.orchestrator.objects.items() if each.run == run)
        while run in self.state.active:
            self.world.orchestrator.move(name, succeeds=succeeds)
            self._flush()
        return run

    def _with_times(self, job):
        """The simulated orchestrator has no clock."""
        if job.attempts:
            (attempt,), now = job.attempts, self.world.now.wall_ms
            started_at, ended_at = self._started_at.setdefault(job.run, now), attempt.ended_at_ms and now
            job = replace(job, attempts=(replace(attempt, started_at_ms=started_at, ended_at_ms=ended_at),))
        self._publish(job)

    def _pass(self, milliseconds):
        self.world.pass_time(milliseconds * 1_000_000)
        self._flush()

    def _flush(self):
        """Take every step except the end of a program that nobody has stopped."""
        world = self.world
        while True:
            steps = [each for each in world.possible() if each != world.wake and not self._is_withheld(each)]
            if steps:
                steps[0]()
            elif world.wake_at is not None and world.wake_at <= world.now.monotonic_ns:
                world.wake()
            else:
                return

    def _is_withheld(self, step):
        if getattr(step, "func", None) != self.world.orchestrator.move:
            return False
        job = self.world.orchestrator.objects[step.args[0]]
        run = self.state.active.get(job.run)
        is_stopped = job.ending or run is None or run.stop is not None
        return not is_stopped and (job.phase is ports.Phase.RUNNING or not self.starts_programs)

    def _ask(self, query):
        token = self.world.query(query)
        self.world.settle_node()
        return self.world.value_of(token)

    def entries(self, viewer=ADMINISTRATOR, from_history=()):
        """Also checks that a snapshot of the state loses nothing, and that each job's sums agree with its items."""
        for job in MissingWork(self.state, ADMINISTRATOR).jobs():
            self.missing(job)
        restored = restore(snapshot_frames(self.state))
        assert (restored.work, restored.owed.by_id) == (self.state.work, self.state.owed.by_id)
        assert state_hash(restored) == state_hash(self.state)
        cluster = self._ask(ShowCluster())
        query = ShowAttention(from_history, cluster.findings, holdups=cluster.holdups, **viewer.as_fields())
        return self._ask(query).entries

    def missing(self, job="dump"):
        """The job's items. Also checks their sums."""
        work = MissingWork(self.state, ADMINISTRATOR)
        items = list(work.items(job))
        summary = at_once(work.summary(job))
        states = Counter(each.state for each in items)
        assert summary.total == len(items) - states["Paused"] + summary.counted
        assert summary.under_way == states["UnderWay"]
        assert summary.unknown == sum(each.may_have_run and each.state == "Missing" for each in items)
        assert summary.paused >= states["Paused"]  # it includes counted ones
        return items

    def states(self, job="dump"):
        return [each.state for each in self.missing(job)]

    def faults(self, viewer=ADMINISTRATOR):
        return [(each.kind, each.job) for each in self.entries(viewer) if each.is_fault]

    def notices(self, viewer=ADMINISTRATOR):
        return [(each.kind, each.job) for each in self.entries(viewer) if not each.is_fault]

    def metric(self):
        return self._ask(ShowGauges(True)).faults
