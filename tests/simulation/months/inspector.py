"""Compares the faults with the judge, the list of missing work and its gauge, and repairs as an operator would."""

from collections import Counter
from itertools import cycle, product
from random import Random

from tests.simulation.months.facts import DAY, HOUR, MINUTE, text
from tests.simulation.months.judge import Judge
from tests.simulation.months.ledger import runs_of
from tests.simulation.months.recipient import Recipient
from tests.simulation.months.stories import BUSY_DAYS
from tests.simulation.months.teams import wrong_hearing
from tests.simulation.months.verdicts import MISSING_KINDS, Fault

VIEWERS = ("admin", "reader")


class Inspector:
    def __init__(self, world, seed):
        self.world, self._random = world, Random(seed)
        self._turns = cycle(product(VIEWERS, (True, False)))
        """Who reads the list at a look, and whether the gauge is read. All at each look would take much longer."""
        self.violations = {}
        """The first of each job and rule, with the job's diary."""
        self.verdicts = Counter()
        """By job and `Fault`."""
        self.counts = Counter()
        """The listed items by their cause and their state, and the repaired ones by their cause."""
        self.recipient = Recipient(world, self._violation)

    def _violation(self, job, rule, detail):
        name = job.name if job else None
        names = {None, *(each.name for each in self.world.facts.jobs if job and each.pools & job.pools)}
        names |= job.names if job else set()
        diary = [f"  {text(time)} {about or ''} {what}" for time, about, what in self.world.diary if about in names]
        heading = f"{text(self.world.now)} {name}: {rule}: {detail}"
        self.violations.setdefault((name, rule), "\n".join([heading, *diary]))

    # Faults ---------------------------------------------------------------------------------------------------------

    def watch(self):
        """An endless story. It looks at uneven times, so that over all seeds it meets every phase of a mishap."""
        busy_until = self.world.now + (BUSY_DAYS + 5) * DAY
        while True:
            self.look()
            yield self._random.uniform(10 * MINUTE, 9 * HOUR if self.world.now < busy_until else 2 * DAY)

    def look(self):
        world = self.world
        runs = runs_of(world.simulation.attempts)
        lists = {viewer: world.clients[viewer].attention() for viewer in VIEWERS}
        lister, reads_gauge = next(self._turns)
        items, gauges = world.missing(lister), world.gauges() if reads_gauge else None
        for job in world.facts.jobs:
            judge = Judge(world.facts, job, runs, world.now)
            verdict = judge.verdict()
            self.verdicts[job.name, verdict.fault] += 1
            self.recipient.compare(judge, lists["admin"])
            own = {viewer: [each for each in lists[viewer] if each.job in job.names] for viewer in VIEWERS}
            for viewer, entries in own.items():
                self._compare(job, verdict, viewer, entries)
            listed = [each for each in items if each["Job"] in job.names]
            self.counts.update(each[key] for each in listed for key in ("Cause", "State"))
            for rule in _disagreements(job, listed, own[lister], gauges):
                self._violation(job, rule, f"{judge.missing.items}; {lister} gets {listed}, {own[lister]}")
        paused = {
            pool for job in world.facts.jobs if any(world.now in s for s in job.pool_pauses) for pool in job.pools
        }
        for viewer, entries in lists.items():
            found = [each for each in entries if each.is_fault and each.job is None]
            if {(each.kind, each.subject) for each in found} != {("PoolPaused", pool) for pool in paused}:
                detail = f"{viewer} gets {[_described(each) for each in found]}; paused are {paused}"
                self._violation(None, "wrong faults of the service", detail)

    def _compare(self, job, verdict, viewer, entries):
        has_fault = any(each.is_fault for each in entries)
        detail = f"{verdict.reason}; {viewer} gets {[_described(each) for each in entries]}"
        if verdict.fault is Fault.REQUIRED and not has_fault:
            self._violation(job, "no fault", detail)
        if verdict.fault is Fault.FORBIDDEN and has_fault:
            self._violation(job, "false fault", detail)
        late = [each.job for each in entries if each.kind == "WorkLate"]
        if len(late) > len(set(late)):
            self._violation(job, "late twice", detail)

    def compare_teams(self):
        """After the last story."""
        world = self.world
        for name, rule, at, detail in wrong_hearing(world.simulation.notifications, world.job_facts(), world.facts):
            self.violations.setdefault((name, rule), f"{text(at)} {name}: {rule}: {detail}")

    # Repairs --------------------------------------------------------------------------------------------------------

    def repair(self, job):
        """A story in which an operator ends the runs that hang, repeats the missing work, and waits for the end."""
        world = self.world
        self.look()
        self._repeat_hung_runs(job)
        self._repeat_missing_work(job)
        pause = 5 * MINUTE
        self.look()
        while faults := [
            each for each in world.clients["operator"].attention() if each.is_fault and each.job in job.names
        ]:
            if pause > DAY:
                self._violation(job, "the repair leaves faults", [_described(each) for each in faults])
                return
            yield pause
            pause *= 1.5
            self._repeat_missing_work(job)  # an outage may have killed a run
            self._run_late_schedules(job)

    def _repeat_hung_runs(self, job):
        """Those that may be in the way of the job's runs. A cancellation gives their work up, so it needs a retry."""
        world = self.world
        judge = world.judge(job)
        for each in (judge, *judge.neighbours):
            for run in (run for run in each.running if run.id in world.facts.hung_runs):
                world.cancel(each.job, run.id)
                if not each.job.members:  # a cancelled item fails its group
                    world.start(self._retry(each.job, run))

    def _retry(self, job, run):
        yield MINUTE
        retry = self.world.clients["operator"].retry(run.id)
        self.world.note(job, f"{run.id} is retried")
        self.world.facts.made_up_runs.add(retry.id)

    def _repeat_missing_work(self, job):
        """The command starts one run for each item that is not under way, and a second call starts none."""
        world, admin = self.world, self.world.clients["admin"]
        wanted = [each for each in world.missing(job=job.name) if each["State"] == "Missing"]
        if not wanted:
            return
        earlier = {run.id for run in admin.runs(job=job.name)}
        for _ in range(2):
            if world.command(job, f"slimjobs retry --missing {job.name} --yes").returncode:
                self._violation(job, "the repair fails", wanted)
        started = {run.id for run in admin.runs(job=job.name)} - earlier
        if len(started) != len(wanted):
            self._violation(job, "wrong repair", f"it has started {started} for {wanted}")
        world.facts.made_up_runs |= started
        job.repaired_at = world.now
        self.counts.update(("repaired", each["Cause"]) for each in wanted)

    def _run_late_schedules(self, job):
        """Times that `Forbid` or `Replace` has left undone are late, but not on the list. An extra run does them."""
        judge = self.world.judge(job)
        if not (judge.running or judge.has_queue or job.members or self.world.missing(job=job.name)):
            for schedule in filter(judge.owed, judge.schedules):
                self.world.run_by_hand(job, schedule)


def _disagreements(job, listed, entries, gauges):
    """The fault and the gauge count the list."""
    count = sum(each["State"] != "Paused" for each in listed)
    found = [each for each in entries if each.is_fault and each.kind in MISSING_KINDS]
    if [(each.job, each.raw["Missing"]) for each in found] != ([(job.name, count)] if count else []):
        yield "the fault disagrees with the list"
    if not all(each.remedy and each.raw["DismissCommand"] for each in found):
        yield "the fault lacks a command"
    if gauges is not None and sum(gauges.get(name, 0) for name in job.names) != count:
        yield "the gauge disagrees with the list"


def _described(entry):
    return f"{entry.severity} {entry.kind} {entry.job}: {entry.text} [{entry.remedy}]"
