"""One success for each day, week and month: `python -m tests.simulation.periods --first 1000 --seeds 10`.

This is `catch_up` with weekly and monthly reports, more of `Forbid`, and a key that always applies. Three of the seven
customers have declared schedules, which are edited, also during outages, and removed. An operator dismisses runs,
schedules and the job, repairs, and names times that may have run. Half of the seeds have restores.
"""

from datetime import date
from random import Random

from slimjobs.core.decide.commands import DismissRun, DismissSchedule, RestrictQueue, RunSchedule
from slimjobs.core.work.job_plan import plan_job
from slimjobs.eventlog.events.queues import QueueResumed
from slimjobs.eventlog.events.runs import parse_run_id
from tests.simulation import catch_up
from tests.simulation.catch_up import CatchUp, DailyCustomers
from tests.simulation.customers import JOB, plan_of, schedule_of
from tests.simulation.engine.restores import restore

DAILY = ("30 0 * * *", "0 9 * * *", "30 23 * * *")
WEEKLY = ("30 0 * * 1", "0 9 * * 4", "30 23 * * 0")
MONTHLY = ("30 0 1 * *", "0 9 16 * *", "30 23 28 * *")
DECLARED = 3


class PeriodicCustomers(DailyCustomers):
    """A move seldom changes how often a report is due."""

    aliases = tuple((JOB, f"customer-{number}") for number in range(7))
    choices = DailyCustomers.choices | {"policy": ("Allow", "Allow", "Forbid")}

    def __init__(self, simulation):
        super().__init__(simulation)
        self._declared = self._customers[:DECLARED]
        for customer in self._declared:
            customer.is_declared = True

    def leave(self):
        super().leave()
        self._wanted = {}
        self._declare()

    def change_all_zones(self):
        """One deployment gives the declared schedules a zone. If their expressions tell them apart, also new input."""
        if not self._is_deployed():
            return
        zone = self._random.choice(self.choices["zone"])
        reports = {each: self._wanted[each] for each in self._declared if each in self._wanted}
        keeps_input = len({each.times for each in reports.values()}) < len(reports) or self._random.random() < 0.3
        for customer, report in reports.items():
            arguments = report.arguments if keeps_input else self._new_report(customer).arguments
            self._wanted[customer] = report._replace(zone=zone, arguments=arguments)
        self._declare()

    def _new_report(self, customer):
        former = self._wanted.get(customer)
        kinds = [DAILY, DAILY, WEEKLY, MONTHLY]
        if former is not None and self._random.random() < 0.93:
            kinds = [each for each in kinds if former.times in each]
        return super()._new_report(customer)._replace(times=self._random.choice(self._random.choice(kinds)))

    def _act(self, customer, host=None):
        if not customer.is_declared:
            super()._act(customer, host)
        elif self._is_deployed():
            [action] = self._random.choices([self._edit, self._switch, self._remove], [6, 2, 1])
            self._advance(action(customer, host))

    def _is_deployed(self):
        """A configuration that both removes one schedule and adds another can count as an edit."""
        in_force = {each: each.subscription.report for each in self._declared if each.subscription is not None}
        return in_force == {each: self._wanted[each] for each in self._declared if each in self._wanted}

    def _send(self, request, host=None):
        if request.customer.is_declared and request.action in ("set", "remove"):
            self._keep_input_in_move(request.customer)
            self._declare()
        elif schedule_of(request.customer) is not None:
            yield from super()._send(request, host)

    def _keep_input_in_move(self, customer):
        """A declared schedule with another expression and other input would be another customer's."""
        wanted = self._wanted.get(customer)
        former = customer.subscription and customer.subscription.report
        if wanted and former and wanted.times != former.times:
            self._wanted[customer] = wanted._replace(arguments=former.arguments, has_format=former.has_format)

    def _declare(self):
        reports = {self._wanted[each]: each for each in self._declared if each in self._wanted}
        self.checker.declared |= reports
        self._world.plans = {JOB: tuple(map(plan_of, reports))}
        self._world.reload({JOB: self._world.definitions[JOB]})


class Periods(CatchUp):
    """One seed."""

    keeps_key = True

    def __init__(self, seed):
        super().__init__(seed, PeriodicCustomers)
        random = Random(f"{seed} periods")
        self.has_operator = random.random() < 0.75
        self._restore_share = random.choice([0, 0.12])

    def _incidents(self):
        weights = super()._incidents() | {self.customers.change_all_zones: 0.7, self._resume_queue: 4}
        if self.has_operator:
            weights |= {
                self._dismiss_schedule: 1.5,
                self._dismiss_run: 2,
                self._name_time: 2,
                self._repair_meanwhile: 0.7,
            }
        return weights

    def _while_down(self):
        random = self.random
        if random.random() < 0.15:
            self.customers.change_all_zones()
        if random.random() < self._restore_share and self.faults_active:
            kind = random.choice(["backup", "recovery", "copy" if len(self.world.hosts) == 1 else "backup"])
            restore(self.world, kind)
            self._count_case(f"restores by {kind}")

    def _resume_queue(self):
        if JOB in self.world.consistency.state.restrictions.pauses:
            self._send(RestrictQueue(QueueResumed(JOB)))

    # The operator -----------------------------------------------------------------------------------------------------

    def _missing_times(self):
        """Each with its customer and its cause."""
        backlogs = ((each, self._catch_up.of(each)) for each in self._checker.customers)
        return [
            (customer, customer.times[instant], why)
            for customer, backlog in backlogs
            for instant, why in backlog.missing.items()
            if instant not in backlog.counted
        ]

    def _dismiss_schedule(self):
        lacking = [customer for customer, _, _ in self._missing_times()]
        if lacking:
            command = DismissSchedule(JOB, schedule_of(self.random.choice(lacking)), True)
            self._send(self._history.reader().complete_dismissal(command))

    def _dismiss_run(self):
        failed = [run for _, time, _ in self._missing_times() for run in time.runs if run.state == "Failed"]
        if failed:
            command = DismissRun(JOB, self.random.choice(failed).id, True)
            self._send(self._history.reader().complete_dismissal(command))

    def _name_time(self):
        """`schedule run --for`, for a time that may have run."""
        unknown = [(customer, time) for customer, time, why in self._missing_times() if why == "Unknown"]
        if unknown:
            customer, time = self.random.choice(unknown)
            run = self._job.new_run()
            self._checker.periods.name(run)
            self._send(RunSchedule(JOB, schedule_of(customer), run, True, instant=time.instant))
            self._count_case("times named")

    def _repair_meanwhile(self):
        """As on a node, its reads wait for the whole log. It would wait for ever for room in a paused queue."""
        leader = self.world.leader
        is_committed = leader is not None and leader.raft.last_index == self.world.consistency.last_index
        if is_committed and JOB not in self.world.consistency.state.restrictions.pauses:
            self._make_up()

    def _plan(self, job, days):
        """It may run only missing times. Those that may have run need to be asked for."""
        first, last = map(date.fromisoformat, (days[0], days[-1]))
        plan = plan_job(job, first, last, includes_unknown=self._names_unknown_times)
        for time in (each for each in plan.open_times if each.planned.needs_run):
            customer = self._checker.by_schedule[parse_run_id(time.schedule.id)]
            self._catch_up.check_planned(
                customer, time.planned.instant, time.recurrence, includes_unknown=self._names_unknown_times
            )
        return plan, None

    # The end ----------------------------------------------------------------------------------------------------------

    def _end_faults(self):
        self._resume_queue()
        super()._end_faults()

    def _repair(self):
        """The plain command comes first. Then the operator has found out that the other times did not run."""
        super()._repair()
        if self._restore_share:
            self._names_unknown_times = True
            self._checker.periods.name_all_that_may_have_run()
            super()._repair()

    def _left_over(self):
        return [each for each in super()._left_over() if self._names_unknown_times or each[-1] != "Unknown"]


if __name__ == "__main__":
    catch_up.main(Periods)
