"""Acts on a simulated service through the client, runs its programs, and records the facts."""

from datetime import UTC, datetime
from itertools import count, takewhile
from random import Random

from slimjobs.client import Client
from slimjobs.testing import AttemptOutcome, Simulation
from tests.simulation.deadlines.facts import Work, key_of, times_of_day
from tests.simulation.months.facts import DAY, MINUTE, Facts, Span, text
from tests.simulation.months.player import Player
from tests.simulation.months.teams import WEBHOOKS, JobFacts

FOR_EVER = 1000 * DAY
PARAMETERS = {"WORK": {"Type": "string", "Required": True}}


class World(Player):
    """`firsts` are the first jobs of the chains. Nothing is due after `end`."""

    def __init__(self, seed, start, end, default_zone, firsts):
        settings = {"SlimFaas__TrustedNetworks": "none", "SlimFaas__JobDefaultTimeZone": default_zone}
        super().__init__(Simulation({}, start=text(start), seed=seed, settings=settings), start)
        self.admin, self.stranger = self.simulation.client, Client(self.simulation.url, token="")
        self.end, self.default_zone, self.firsts = end, default_zone, firsts
        self.jobs = {job.name: job for first in firsts for job in first.chain()}
        self.first_of = {job: first for first in firsts for job in first.chain()}
        self.facts = Facts()
        self.slowness = dict.fromkeys(self.jobs.values(), 1)
        self.is_healthy = False
        """Whether no attempt fails or hangs any more."""
        self.hung = []
        """The attempts that never end by themselves."""
        self._seed, self._numbers, self._tried = seed, count(), set()

    def deploy(self):
        def definition(job):
            lists = {"GroupOf": job.members, "OnSuccess": job.follow_ups}
            names = {key: [each.name for each in jobs] for key, jobs in lists.items() if jobs}
            return {**job.keys, **names, "Parameters": PARAMETERS}

        jobs = self.jobs.values()
        pools = {job.keys["Pool"]: {"Slots": 1} for job in jobs if "Pool" in job.keys}
        definitions = {job.name: definition(job) for job in jobs}
        self.simulation.reload({"Configurations": definitions, "Pools": pools, "Webhooks": WEBHOOKS})
        for job in (each for each in jobs if not each.members):
            self.simulation.job(job.name, behaviour=self._outcome)

    def job_facts(self):
        def facts(job):
            first = self.first_of[job]
            before = [each for each in first.chain() if any(job in after.chain() for after in each.follow_ups)]
            names = {name.name for each in before for name in (each, *each.members)}
            return JobFacts(job.keys.get("Pool"), names, [each.due for each in job.works if each.is_scheduled])

        return {name: facts(job) for name, job in self.jobs.items()}

    # What the programs do -------------------------------------------------------------------------------------------

    def work_of(self, attempt):
        """None for a backfill, and for the run of an external caller."""
        works = self.first_of[self.jobs[attempt.job]].works
        return next((each for each in works if each.key == key_of(attempt)), None)

    def _outcome(self, attempt):
        """Durations vary by a seventh, and by the customer. One in 30 is far slower, and one in 30 fails or hangs."""
        job, work = self.jobs[attempt.job], self.work_of(attempt)
        start, identity = attempt.started_at.timestamp(), (attempt.job, key_of(attempt), attempt.args)
        is_first = identity not in self._tried
        self._tried.add(identity)
        random = Random(f"{self._seed} {identity} {start}")
        size = Random(f"{self._seed} {attempt.parameters['WORK']}").lognormvariate(0, 0.2)
        takes = job.usual * size * self.slowness[job] * random.lognormvariate(0, 0.14)
        if work and job.done_by and work.do_clocks_change_before(deadline := work.deadline(job.done_by)):
            takes = max(takes, deadline + 10 * MINUTE - start)  # a miss shows a deadline that is early or late
        elif not self.is_healthy:
            match random.choices(("usual", "slow", "fails", "hangs"), (280, 10, 7, 3))[0]:
                case "slow":
                    takes *= random.uniform(2, 4)
                case "fails":
                    return AttemptOutcome(round(takes * random.random()) + 1, 1)
                case "hangs" if is_first:
                    self.hung.append(attempt)
                    takes = FOR_EVER
        return AttemptOutcome(round(takes) + 1, 0)

    # What people do -------------------------------------------------------------------------------------------------

    def outage(self, seconds):
        self.note(None, f"outage of {seconds} s")
        self.simulation.outage(seconds)
        self.facts.outages.append(Span(self.now, self.now + seconds))
        self.now += seconds

    def trigger(self, job, *, delay=0, items=0):
        work = Work(f"order-{next(self._numbers)}", self.now + delay, self.default_zone, False, items or 1)
        self.note(job, f"triggered: {work}, with {items} items")
        job.works.append(work)
        options = {"items": list(map(str, range(items)))} if items else {}
        if delay:
            options["not_before"] = datetime.fromtimestamp(work.due, UTC)
        self.admin.trigger(job.name, parameters={"WORK": work.name}, **options)

    def set_schedule(self, job, name, clocks, zone):
        """Add, move or resume a schedule. Its times of day share their minute. Without a zone, it has the default."""
        self.note(job, f"{name} is scheduled for {clocks} in {zone}")
        self._forget_future(job, name)
        for clock in clocks:
            times = takewhile(lambda due: due < self.end, times_of_day(clock, zone or self.default_zone, self.now))
            job.works += (Work(name, due, zone or self.default_zone, True) for due in times)
        cron = f"{clocks[0][3:]} {','.join(each[:2] for each in clocks)} * * *"
        last = datetime.fromtimestamp(self.end - 1, UTC)
        options = {"time_zone": zone, "not_after": last, "paused": False, "parameters": {"WORK": name}}
        self.admin.set_schedule(job.name, name, cron, **options)

    def pause_schedule(self, job, name):
        self.note(job, f"{name} is paused")
        self._forget_future(job, name)
        self.admin.pause_schedule(job.name, name)

    def _forget_future(self, job, name):
        job.works = [each for each in job.works if each.name != name or each.due <= self.now]

    def post(self, job, path, body=None):
        self.note(job, f"POST {path} {body or ''}")
        self.admin.request("POST", path, body)

    def edit(self, job, done_by):
        self.note(job, f"DoneBy becomes {done_by}")
        job.edits.append((self.now, job.done_by))
        job.keys["DoneBy"] = done_by
        self.deploy()

    def cancel(self, attempt):
        """This gives the work up, unless it stays missing: a failed group, or a time with `CatchUpSeconds`."""
        job, work = self.jobs[attempt.job], self.work_of(attempt)
        self.hung.remove(attempt)
        if self.admin.get(attempt.run_id).has_ended:
            return
        self.note(job, f"{work or attempt.run_id} is cancelled")
        self.admin.cancel(attempt.run_id)
        is_item = any(job in each.members for each in self.jobs.values())
        if work and not (is_item or job.catches_up):
            for each in job.chain():
                work.given_up.setdefault(each, self.now)

    def is_idle(self, first):
        queued = (self.admin.runs(job=job.name, status=("Queued", "Pending", "Running")) for job in first.chain())
        return not any(list(each) for each in queued)

    def repeat_missing(self, first):
        for job in first.chain():
            if any(self.admin.missing(job=job.name)):
                self.note(job, "its missing work is repeated")
                self.admin.retry_missing(job=job.name)

    def dismiss_missing(self, first):
        """Only the jobs that have missing work are dismissed. If the chain is idle, that gives up all that is left."""
        for job in first.chain():
            if any(self.admin.missing(job=job.name)):
                self.note(job, "its missing work is dismissed")
                self.admin.dismiss(job.name)
        for work in (each for each in first.works if each.due <= self.now):
            for job in first.chain():
                work.given_up.setdefault(job, self.now)
