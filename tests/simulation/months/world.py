"""Plays stories on a simulated service through REST and the command line, and records the facts."""

import re
import shlex
from dataclasses import replace
from datetime import UTC, datetime
from itertools import count
from urllib.parse import urlencode

from slimjobs.client import Client
from slimjobs.testing import AttemptOutcome, Simulation
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.simulation.months.facts import DAY, Facts, Job, Span, text
from tests.simulation.months.judge import Judge
from tests.simulation.months.ledger import runs_of, work_of
from tests.simulation.months.player import Player
from tests.simulation.months.teams import EVERYTHING, WEBHOOKS, JobFacts

GAUGE = re.compile(r'\nslimfaas_jobs_missing_times{definition="(.+)"} (.+)')
FOR_EVER = 1000 * DAY
TOKENS = {"admin": "admin", "operator": "operate", "reader": "read"}


class World(Player):
    def __init__(self, seed, start, webhooks=(EVERYTHING,)):
        settings = {"SlimFaas__TrustedNetworks": "none"}
        super().__init__(Simulation({}, start=text(start), seed=seed, tokens=TOKENS, settings=settings), start)
        self.clients = {name: Client(self.simulation.url, token=each) for name, each in self.simulation.tokens.items()}
        self.clients["stranger"] = Client(self.simulation.url, token="")
        self.facts = Facts()
        self._webhooks = {name: WEBHOOKS[name] for name in webhooks}
        self._all_jobs = []
        self._outcomes, self._next_outcomes, self._numbers = {}, {}, count()

    def judge(self, job):
        return Judge(self.facts, job, runs_of(self.simulation.attempts), self.now)

    def job_facts(self):
        """Also of the jobs that were removed."""

        def facts(job):
            times = [time for each in job.schedules for time in each.times(min(self.now, job.removed_at))]
            return JobFacts(job.keys.get("Pool"), set(), times)

        return {each.name: facts(each) for job in self._all_jobs for each in (job, *job.members)}

    # The configuration ----------------------------------------------------------------------------------------------

    def add(self, *jobs):
        for job in jobs:
            job.since = self.now
            for schedule in job.schedules:
                schedule.since = self.now
            self.note(job, f"added: {job.keys} {[each.declaration() for each in job.schedules]}")
        self.facts.jobs += jobs
        self._all_jobs += jobs
        self.reload()
        for program in (each for job in jobs for each in job.programs):
            self.simulation.job(program.name, behaviour=self._outcome)

    def remove(self, *jobs):
        admin = self.clients["admin"]
        for job in jobs:
            self.note(job, "removed")
            job.removed_at = self.now
            for schedule in (each for each in job.schedules if each.is_strangers):
                admin.request("DELETE", self._path(job, schedule))
        self.facts.cancelled_runs |= {run.id for job in jobs for run in self.judge(job).running}
        self.facts.jobs = [each for each in self.facts.jobs if each not in jobs]
        self.reload()
        for name in sorted(name for job in jobs for name in job.names):
            admin.cancel_runs(job=name)
        for job in jobs:
            self._give_up(job)

    def _give_up(self, job):
        """The work of a removed job stays missing until somebody dismisses it."""
        if any(item["Job"] == job.name for item in self.missing()):
            self.clients["admin"].dismiss(job.name)

    def rename(self, job, name):
        """Returns the job with the new name, which one reload puts in place of the old one."""
        self.note(job, f"renamed to {name}")
        job.removed_at = self.now
        self.facts.jobs.remove(job)
        self.add(renamed := Job(name, job.keys, [replace(each, earlier=[], pauses=[]) for each in job.schedules]))
        self._give_up(job)
        return renamed

    def edit(self, job, schedule, expression):
        self.note(job, f"{schedule.name} is moved to {expression}")
        schedule.earlier.append((schedule.expression, Span(schedule.since, self.now)))
        schedule.expression, schedule.since = expression, self.now
        self.reload()

    def reload(self):
        jobs = self.facts.jobs
        declared = {job.name: [each.declaration() for each in job.schedules if not each.is_strangers] for job in jobs}
        configuration = {
            "Configurations": {each.name: each.keys for job in jobs for each in (job, *job.members)},
            "Schedules": {name: each for name, each in declared.items() if each},
            "Pools": {pool: {"Slots": 1} for job in jobs for pool in sorted(job.pools)},
            "Webhooks": self._webhooks,
        }
        self.simulation.reload(configuration)

    # What the programs do -------------------------------------------------------------------------------------------

    def behave(self, job, takes, exit_code=0, *, work=None, once=False):
        """Set what the attempts of a job, or those of one `work`, do from now on. `once` sets only the next one."""
        self.note(job, f"{'the next attempt' if once else 'attempts'} of {work or 'any work'}: {takes} s, {exit_code}")
        (self._next_outcomes if once else self._outcomes)[job.name, work] = lambda: AttemptOutcome(takes, exit_code)

    def behave_by(self, job, draw):
        """From now on, `draw()` gives the duration and the exit code of each attempt."""
        self.note(job, "its attempts vary")
        self._outcomes[job.name, None] = lambda: AttemptOutcome(*draw())

    def heal(self, job, takes):
        for outcomes in (self._outcomes, self._next_outcomes):
            for key in [key for key in outcomes if key[0] in job.names]:
                del outcomes[key]
        for program in job.programs:
            self.behave(program, takes)

    def _outcome(self, attempt):
        own, common = (attempt.job, work_of(attempt)), (attempt.job, None)
        once = self._next_outcomes.pop(own, None) or self._next_outcomes.pop(common, None)
        outcome = (once or self._outcomes.get(own) or self._outcomes[common])()
        if outcome.takes == FOR_EVER:
            self.facts.hung_runs.add(attempt.run_id)
        return outcome

    # What happens to the service ------------------------------------------------------------------------------------

    def outage(self, seconds):
        self.note(None, f"outage of {seconds} s")
        self.simulation.outage(seconds)
        self.facts.outages.append(Span(self.now, self.now + seconds))
        self.now += seconds

    def trigger(self, job, *, delay=0, items=0, work=None):
        work = work or f"piece-{next(self._numbers)}"
        works = [f"{work}-{number}" for number in range(items)] or [work]
        self.note(job, f"triggered: {works}, with a delay of {delay} s")
        job.triggers |= dict.fromkeys(works, self.now + delay)
        job.groups |= dict.fromkeys(works if items else (), works)
        keys = {"items": works} if items else {"args": works}
        if delay:
            keys["not_before"] = datetime.fromtimestamp(self.now + delay, UTC)
        return self.clients["admin"].trigger(job.name, **keys)

    def add_strangers_schedule(self, job, schedule):
        self.note(job, f"a stranger adds {schedule.declaration()}")
        self.clients["stranger"].request("POST", f"/job-schedules/{job.name}", schedule.declaration())
        schedule.is_strangers, schedule.since = True, self.now
        job.schedules.append(schedule)

    def cancel(self, job, run_id, caller="operator"):
        self.note(job, f"the {caller} cancels {run_id}")
        self.clients[caller].cancel(run_id if caller == "operator" else f"{job.name}/{run_id}")
        admin = self.clients["admin"]
        run = admin.get(run_id)
        items = [each.id for each in admin.runs(group=run.id)] if run.progress else []
        self.facts.cancelled_runs |= {run.id, *items}
        if caller == "operator":
            time_ms = run.raw.get("ScheduledTimestamp")
            job.cancelled[run.job, next(iter(run.args), None), time_ms and time_ms / 1000] = self.now

    def dismiss(self, job):
        self.command(job, f"slimjobs dismiss {job.name}")
        job.dismissals.append(self.now)
        job.notices_dismissed_at = self.now

    def mark_worker(self, job):
        """Nothing is marked if an outage has killed the run, or has kept it from starting a day ago."""
        if "WorkLate" in (each.kind for each in self.clients["operator"].dismiss_notices(job.name)):
            self.note(job, "is marked as a worker")
            job.marked_at = job.notices_dismissed_at = self.now

    def missing(self, viewer="admin", **query):
        page = self.clients[viewer].request("GET", f"/missing?{urlencode({**query, 'limit': 1000})}").body
        assert len(page["Items"]) == page["Total"] + page["Paused"], page
        return page["Items"]

    def gauges(self):
        """The number of missing items, by job."""
        page = b"".join(self.clients["admin"].stream("/metrics")).decode()
        return {name: float(value) for name, value in GAUGE.findall(page)}

    def run_by_hand(self, job, schedule):
        self.command(job, f"slimjobs schedule run {self._path(job, schedule).removeprefix('/job-schedules/')}")

    def pause_schedule(self, job, schedule, is_paused):
        self._pause(job, self._path(job, schedule), schedule.pauses, is_paused)

    def _path(self, job, schedule):
        rows = self.clients["admin"].request("GET", f"/job-schedules/{job.name}").body
        [row] = [each for each in rows if each["Args"] == [schedule.name]]
        return f"/job-schedules/{job.name}/{row['Id']}"

    def pause_queue(self, job, is_paused):
        self._pause(job, f"/queues/{job.name}", job.pauses, is_paused)

    def pause_pool(self, job, is_paused):
        """The job must be alone in its pool."""
        self._pause(job, f"/pools/{job.keys['Pool']}", job.pool_pauses, is_paused)

    def plan_queue_pause(self, job, seconds):
        self._plan_pause(job, f"/queues/{job.name}", job.pauses, seconds)

    def plan_pool_pause(self, job, seconds):
        self._plan_pause(job, f"/pools/{job.keys['Pool']}", job.pool_pauses, seconds)

    def _plan_pause(self, job, path, pauses, seconds):
        until = self.now + seconds
        self.note(job, f"{path} is paused until {text(until)}")
        self.clients["admin"].request("POST", f"{path}/pause", {"Until": text(until)})
        pauses.append(Span(self.now, until, is_planned=True))

    def _pause(self, job, path, pauses, is_paused):
        path += "/pause" if is_paused else "/resume"
        self.note(job, f"POST {path}")
        self.clients["admin"].request("POST", path)
        if is_paused:
            pauses.append(Span(self.now))
        else:
            pauses[-1].end = self.now

    def command(self, job, line):
        """Run a command line as the operator."""
        access = {"SLIMJOBS_URL": self.simulation.url, "SLIMJOBS_TOKEN": self.simulation.tokens["operator"]}
        result = slimjobs_in_process(*shlex.split(line)[1:], **access)
        self.note(job, f"$ {line} -> {result.returncode} {result.stderr.strip()}")
        return result
