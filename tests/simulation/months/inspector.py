"""Compares `GET /attention` with the judge's verdicts, and follows its remedies as an operator would."""

import re
from collections import Counter
from random import Random

from tests.simulation.months.facts import DAY, HOUR, MINUTE, text
from tests.simulation.months.judge import Judge
from tests.simulation.months.ledger import runs_of
from tests.simulation.months.recipient import Recipient
from tests.simulation.months.stories import BUSY_DAYS
from tests.simulation.months.verdicts import Fault

VIEWERS = ("admin", "reader")
MAX_REMEDIES = 12
COMMAND = re.compile(r"slimjobs (show|cancel|retry|run|schedule run)\b[^;,`&']*")


class Inspector:
    def __init__(self, world, seed):
        self.world, self._random = world, Random(seed)
        self.violations = {}
        """The first of each job and rule, with the job's diary."""
        self.verdicts = Counter()
        """By job and `Fault`."""
        self.remedies = Counter()
        """Those that have ended their entry, by its kind and the command."""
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
        for job in world.facts.jobs:
            judge = Judge(world.facts, job, runs, world.now)
            verdict = judge.verdict()
            self.verdicts[job.name, verdict.fault] += 1
            self.recipient.compare(judge, lists["admin"])
            for viewer, entries in lists.items():
                self._compare(job, verdict, viewer, [each for each in entries if each.job in job.names])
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

    # Remedies -------------------------------------------------------------------------------------------------------

    def _faults(self, job):
        return [each for each in self.world.clients["operator"].attention() if each.is_fault and each.job in job.names]

    def _choose(self, job, faults):
        """A group comes first, since retrying it also retries its items. A hang precedes the work that it blocks.

        `JobOverdue` is rare and comes with another fault, whose remedy would end it untried.
        """

        def rank(entry):
            return entry.job != job.name, "slimjobs cancel" not in entry.remedy, entry.kind != "JobOverdue"

        return min(self._random.sample(faults, len(faults)), key=rank)

    def repair(self, job):
        """A story in which an operator follows remedies until the job has no fault."""
        closed = self.recipient.closed(job)
        for _ in range(MAX_REMEDIES):
            self.look()
            if not (faults := self._faults(job)):
                yield from self._follow_closures(job, closed)
                return
            entry = self._choose(job, faults)
            if problem := (yield from self._follow(job, entry)):
                self._violation(job, "bad remedy", f"{problem}: {_described(entry)}")
                return
        self._violation(job, "endless remedies", [_described(each) for each in self._faults(job)])

    def _follow(self, job, entry):
        """Returns what is wrong with the remedy, if anything is."""
        world, admin = self.world, self.world.clients["admin"]
        if not (found := COMMAND.search(entry.remedy)):
            return "it has no command"
        line, verb = found[0].strip(), found[1]
        if "--from" in line:  # the judge has no model of a whole period's runs, so only the named time gets one
            if problem := self._wrong_period(job, line, entry.text):
                return problem
            line = f"slimjobs schedule run {entry.job}/{entry.subject} --for {entry.at.isoformat()}"
        label, target = verb + " --for" * ("--for" in line), line.split()[-1]
        if verb == "cancel" and admin.get(target).id not in world.facts.hung_runs and not admin.get(target).progress:
            yield from self._until_ended(target)  # the advice is only for a run that hangs
            return None
        before = world.judge(job)
        if (result := world.command(job, line)).returncode and not (verb == "show" and result.stdout):
            return f"it exits with {result.returncode}"
        if verb == "show":
            current = admin.get(target).requeued_as or target  # a retry is refused while the next try is unfinished
            if not admin.get(current).has_ended:
                self._cancel_hung_runs(job)
                return None if (yield from self._until_ended(current)) else "its run does not end"
            if (result := world.command(job, f"slimjobs retry {target}")).returncode:
                return f"the retry exits with {result.returncode}"
        if verb == "cancel":
            return (yield from self._retry_cancelled(job, entry, target))
        run = admin.get(result.stdout.split()[0])
        world.facts.made_up_runs.add(run.id)
        if not before.is_late:  # so no entry had to name a hang yet
            self._cancel_hung_runs(job)
        if not (yield from self._until_ended(run.id)):
            return f"its run {run.id} does not end"
        run = admin.get(run.id)
        is_killed = not run.succeeded and any(each.start >= before.now for each in world.facts.outages)
        if is_killed or run.status == "Deleted":  # by an outage, or by `Replace`
            return None
        if problem := self._wrong_work(before, run, label, entry):
            return problem
        return self._count_if_gone(job, entry, label)

    def _wrong_period(self, job, line, description):
        """What is wrong, if the command would make up fewer times than the text counts."""
        planned = self.world.command(job, f"{line} --dry-run --json").stdout.splitlines()
        counted = int(re.search(r"(\d+) times? since", description)[1])
        return None if len(planned) >= counted else f"'{line}' covers {len(planned)} of {counted} times"

    def _retry_cancelled(self, job, entry, target):
        """The second half of the remedy for a hung run, which may belong to another job."""
        world = self.world
        cancelled = world.clients["admin"].get(target)
        owner = next(each for each in world.facts.jobs if cancelled.job in each.names)
        world.record_cancellation(owner, target)
        _, *further = COMMAND.finditer(entry.remedy)
        if not further:
            return "it drops the work"
        missing = {each.piece for each in world.judge(owner).runs if each.id == cancelled.id}
        problem = yield from self._make_up(owner, further[0][0], missing)
        return problem or self._count_if_gone(job, entry, "cancel")

    def _make_up(self, job, line, missing):
        """Run a command that may start only a missing piece of work. Returns what is wrong, if anything is."""
        world = self.world
        earlier = {each.id for each in world.judge(job).runs if each.succeeded}
        if (result := world.command(job, line)).returncode:
            return f"'{line}' exits with {result.returncode}"
        run = world.clients["admin"].get(result.stdout.split()[0])
        world.facts.made_up_runs.add(run.id)
        self._cancel_hung_runs(job)
        if not (yield from self._until_ended(run.id)):
            return f"its run {run.id} does not end"
        started = {each.piece for each in world.judge(job).runs if each.id == run.id and each.id not in earlier}
        return None if started <= missing else f"'{line}' has started {started}, but missing was {missing}"

    def _follow_closures(self, job, closed):
        """The commands of a closed fault are all that is left of its work."""
        for entry in closed:
            for found in COMMAND.finditer(entry["Remedy"]):
                if "--from" in found[0]:
                    continue  # it follows the command for the latest time
                judge = self.world.judge(job)
                missing = {run.piece for run in judge.runs} | judge.skipped
                missing -= {run.piece for run in judge.successes}
                if problem := (yield from self._make_up(job, found[0], missing)):
                    self._violation(job, "bad remedy", f"{problem}: {entry}")
                self.remedies["Closed", found[1]] += 1

    def _count_if_gone(self, job, entry, label):
        if any(_is_same(each, entry) for each in self._faults(job)):
            return "the entry stays"
        self.remedies[entry.kind, label] += 1
        return None

    def _cancel_hung_runs(self, job):
        """Those that may be in the way of the job's runs."""
        judge = self.world.judge(job)
        for each in (judge, *judge.neighbours):
            for run in each.running:
                if run.id in self.world.facts.hung_runs:
                    self.world.cancel(each.job, run.id)

    def _until_ended(self, run):
        pause = 5 * MINUTE
        while pause < 2 * DAY:
            if self.world.clients["admin"].get(run).has_ended:
                return True
            yield pause
            pause *= 1.5
        return False

    def _wrong_work(self, before, run, label, entry):
        """`before` is the judge of the instant at which the remedy was printed."""
        job = before.job
        ids = {run.id, *(each.id for each in self.world.clients["admin"].runs(group=run.id) if run.progress)}
        done = {(each.work, each.time) for each in self.world.judge(job).successes if each.id in ids}
        wanted = {(each.work, None) for each in before.runs if each.work in job.triggers and not each.succeeded}
        if label == "show":  # the failure that ended last is listed even if its time is no longer owed
            good = {(each.job, each.work, each.time) for each in before.successes}
            wanted |= {(each.work, each.time) for each in before.runs if (each.job, each.work, each.time) not in good}
        for schedule in before.schedules:
            if owed := before.perhaps_owed(schedule):
                # An overdue job needs its latest time, but no remedy can start a time whose run is unfinished.
                is_open = entry.kind != "JobOverdue" or label == "show" or before.running or before.has_queue
                wanted |= {(schedule.name, time) for time in (owed if is_open else owed[-1:])}
            elif label == "schedule run":
                wanted.add((schedule.name, None))
        if entry.kind in ("ScheduleSkipped", "WorkLate") and label != "show":  # a remedy is for the time that is named
            wanted = {(work, time) for work, time in wanted if time == entry.at.timestamp()}
        elif entry.kind == "RunFailed" and label != "show":
            wanted &= {(each.work, each.time) for each in before.runs if not each.succeeded}
        if run.succeeded and done <= wanted and (done or job.members):
            return None
        return f"its run is {run.status} and has done {done}, but missing was one of {wanted}"


def _is_same(one, other):
    """Each schedule has its own missing times, although the command for a period can be the same for several."""
    if one.kind == "ScheduleSkipped" and one.subject != other.subject:
        return False
    return (one.kind, one.remedy) == (other.kind, other.remedy)


def _described(entry):
    return f"{entry.severity} {entry.kind} {entry.job}: {entry.text} [{entry.remedy}]"
