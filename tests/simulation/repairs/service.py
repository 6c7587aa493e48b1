"""The service in which customers have their reports: the users' simulation, with the real command line."""

from datetime import date
from unittest import mock

from slimjobs.testing import AttemptOutcome, Simulation
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.simulation.repairs.judge import Work

JOB = "report"
TOKENS = {"admin": "admin", "operate": "operate report*"}
PARAMETERS = {"CUSTOMER": {"Shown": True}, "ADDRESS": {}}
SHORT_QUEUE = {"MaxQueuedJobs": 4, "NumberParallelJob": 2}
WRONG_DEPLOYMENT = {"Parameters": PARAMETERS | {"FORMAT": {"Required": True}}}


class Service:
    """If the job is a group, one of its two items always succeeds, and the other one writes the ledger."""

    def __init__(self, seed, start, *, is_group, requeues, deadline_seconds):
        self.customers = []
        self._worker = "report-mail" if is_group else JOB
        self._repetition = {"Requeue": {"Times": 1, "DelaySeconds": 5}} if requeues else {"BackoffLimit": 0}
        self._deadline_seconds = deadline_seconds
        self._keys = {}
        self.simulation = Simulation(self._configuration(), start=start, seed=seed, tokens=TOKENS)
        self.client = self.simulation.client

    def _configuration(self):
        common = {"Parameters": PARAMETERS, "NumberParallelJob": 200}
        worker = {"Command": ["./report"], **common, **self._repetition}
        jobs = {self._worker: worker}
        if self._worker != JOB:
            jobs |= {"report-pdf": worker, JOB: {"GroupOf": ["report-pdf", self._worker], **common}}
        jobs[JOB] = jobs[JOB] | self._keys
        declared = [self._schedule(customer) for customer in self.customers if customer.is_declared]
        return {"Configurations": jobs, "Schedules": {JOB: declared}}

    def _schedule(self, customer):
        plan = customer.plan
        bounds = {"NotBefore": plan.first_day, "NotAfter": plan.last_day}
        return {
            "Schedule": plan.expression,
            "TimeZone": plan.zone,
            "Parameters": {"CUSTOMER": customer.name, "ADDRESS": str(plan.address)},
            "ConcurrencyPolicy": "Forbid" if customer.forbids_overlap else "Allow",
            "StartingDeadlineSeconds": self._deadline_seconds,
            **{key: str(day) for key, day in bounds.items() if day},
        }

    def deploy(self, keys):
        """Give the job these keys instead of those of the last call."""
        self._keys = keys
        self.simulation.reload(self._configuration())

    def set_plan(self, customer, plan):
        """An edit that pauses or resumes must change nothing else."""
        is_switch = bool(customer.plans) and plan.is_paused != customer.plan.is_paused
        customer.plans.append((self.simulation.now, plan))
        if is_switch:
            switch = self.client.pause_schedule if plan.is_paused else self.client.resume_schedule
            switch(JOB, self.schedule_id(customer))
        elif customer.is_declared:
            self.deploy(self._keys)
        else:
            self.client.request("PUT", f"/job-schedules/{JOB}/{customer.name}", self._schedule(customer))
        self.simulation.advance(1)

    def schedule_id(self, customer):
        [schedule] = self.client.schedules(JOB, parameters={"CUSTOMER": customer.name})
        return schedule.id

    def fail(self, customers, hang_until=None):
        """From now on, only the attempts of these customers fail."""
        names = {customer.name for customer in customers}

        def behaviour(attempt):
            if attempt.parameters["CUSTOMER"] not in names:
                return AttemptOutcome()
            hangs = hang_until is not None and attempt.started_at < hang_until
            return AttemptOutcome(takes=hang_until - attempt.started_at if hangs else 1, exit_code=3)

        self.simulation.job(self._worker, behaviour=behaviour)

    def cancel_runs(self, customer):
        for attempt in self.simulation.attempts:
            if attempt.finished_at is None and attempt.parameters["CUSTOMER"] == customer.name:
                customer.cancelled.add(attempt.scheduled_at)
        self.client.cancel_runs(job=JOB, parameters={"CUSTOMER": customer.name})

    def command(self, line, role="admin", while_waiting=None):
        """`while_waiting` is called whenever the command sleeps."""
        with mock.patch("time.sleep", while_waiting):
            token = self.simulation.tokens[role]
            return slimjobs_in_process(*line.split(), SLIMJOBS_URL=self.simulation.url, SLIMJOBS_TOKEN=token)

    def has_missing_items(self):
        return any(item.state == "Missing" for item in self.client.missing(job=JOB))

    def read_ledger(self):
        """An attempt does not show its `SLIMFAAS_SCHEDULED_DATE`, so that is taken from the event of its run."""
        events = self.client.events(job=self._worker, types=["RunEnqueued"], after=0, follow=False)
        days = {event.run_id: date.fromisoformat(event.raw["ScheduledDate"]) for event in events}
        attempts = [attempt for attempt in self.simulation.attempts if attempt.job == self._worker]
        for customer in self.customers:
            own = (attempt for attempt in attempts if attempt.parameters["CUSTOMER"] == customer.name)
            customer.ledger = [_work(attempt, days[attempt.run_id]) for attempt in own]


def _work(attempt, day):
    address = int(attempt.parameters["ADDRESS"])
    return Work(attempt.scheduled_at, day, address, attempt.started_at, attempt.finished_at, attempt.exit_code == 0)
