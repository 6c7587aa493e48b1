"""One success for each day, week and month: `python -m tests.simulation.periods --first 1000 --seeds 10`.

Seven `customers` in four zones have daily, weekly and monthly reports with `CatchUpSeconds`. They move them, change
their input, bounds and policy, pause and leave. Three have declared schedules, which are also edited during outages.
The cluster is down for hours or weeks, is cut, changes its leader, and has full queues, failing runs and wrong
deployments. Half of the seeds have restores. An operator cancels, dismisses, repairs and names times.

After each step, `customer_periods` judges the list and the gauge. At the end, an operator repairs by the list, or in a
third of the seeds makes up the whole period. Then no time may be missing.
"""

import argparse
import sys
from collections import Counter
from contextlib import suppress
from datetime import date
from functools import partial
from random import Random
from unittest import mock

from slimjobs.core.decide.commands import (
    MAX_REPETITIONS,
    CancelRun,
    DismissRun,
    DismissSchedule,
    RestrictQueue,
    RunSchedule,
)
from slimjobs.core.machine.attention.missing_work import MissingWork
from slimjobs.core.machine.requests.queries import ShowGauges
from slimjobs.core.work.job_plan import plan_job
from slimjobs.deploy.simulation.timeline import MILLISECOND
from slimjobs.eventlog.events.queues import QueueResumed
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.projections.work import owed
from slimjobs.projections.work.owed_days import day_of_owed
from slimjobs.projections.work.unmet import END_OF_TIME
from tests.simulation.checkers.customer_audit import check_replay
from tests.simulation.checkers.customer_model import DAY_MS, LONGEST_PERIOD_MS, MINUTE_MS, OFFSETS_MS, day_of, time_text
from tests.simulation.checkers.customer_requests import Request
from tests.simulation.checkers.period_checker import PeriodChecker
from tests.simulation.customers import EDITED, JOB, Customers, plan_of, schedule_of
from tests.simulation.engine import chaos
from tests.simulation.engine.cluster_world import EPOCH_MS
from tests.simulation.engine.restores import restore
from tests.simulation.engine.simulated_job import Interrupted, SimulatedJob
from tests.simulation.incidents import FAST_MOVES_MS, MAX_COMMANDS, SUCCESS_SHARE, Incidents

HOUR, DAY = 3600, 86_400
STEPS = 50
WINDOWS_SECONDS = (6 * HOUR, 2 * DAY, 7 * DAY, 7 * DAY, 40 * DAY)
MAX_WAITS = 1000
"""How often the command may wait for room without getting past an item."""

REST_SECONDS = 8
"""A new leader waits for five seconds, and tries again each second."""

DAILY = ("30 0 * * *", "0 9 * * *", "30 23 * * *")
WEEKLY = ("30 0 * * 1", "0 9 * * 4", "30 23 * * 0")
MONTHLY = ("30 0 1 * *", "0 9 16 * *", "30 23 28 * *")
DECLARED = 3


class PeriodicCustomers(Customers):
    """They act only when the scenario says so. A move seldom changes how often a report is due."""

    checker_type = PeriodChecker
    aliases = tuple((JOB, f"customer-{number}") for number in range(7))
    choices = {  # noqa: RUF012 - it is never changed
        "times": DAILY,
        "policy": ("Allow", "Allow", "Forbid"),
        "deadline_seconds": (200, 200, HOUR, 3 * DAY),
        "zone": tuple(OFFSETS_MS),
    }
    edited = (*EDITED, "zone")
    weights = (6, 0.5, 3, 0.2, 0.2)

    def __init__(self, simulation):
        super().__init__(simulation)
        self._declared = self._customers[:DECLARED]
        for customer in self._declared:
            customer.is_declared = True

    def start(self):
        self._wanted = {customer: self._new_report(customer) for customer in self._customers}
        self._send_all()

    def act(self, lacking):
        """Those who lack a time act more often."""
        self._act(self._random.choice(self._customers + 2 * [each for each in self._customers if each in lacking]))

    def resume_all(self):
        for customer in self._customers:
            self._advance(self._send(Request(customer, "resume")))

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

    def _with_bounds(self, report):
        """The bounds are within some days of the present time."""
        random = self._trouble
        now = EPOCH_MS + self._world.timeline.now_ns // MILLISECOND
        first = now // MINUTE_MS * MINUTE_MS + random.randint(-5, 0) * DAY_MS
        last = first + random.randint(1, 9) * DAY_MS
        not_before = random.choice([None, None, time_text(first), day_of(first, report.zone)])
        not_after = random.choice([None, None, None, None, time_text(last), day_of(last, report.zone)])
        return report._replace(not_before=not_before, not_after=not_after)

    def _act(self, customer, host=None):
        if not customer.is_declared:
            super()._act(customer, host)
        elif customer in self._wanted and self._is_deployed():  # one who has left does not return
            [action] = self._random.choices([self._edit, self._switch, self._remove], [6, 2, 0.4])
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


class Periods(Incidents):
    """One seed. With `has_short_lists`, other schedules have used up the list, so that times are only counted."""

    def __init__(self, seed):
        super().__init__(seed, PeriodicCustomers)
        random = Random(f"{seed} periods")
        self.has_operator = random.random() < 0.75
        self.has_short_lists = random.random() < 0.25
        self._restore_share = random.choice([0, 0.12])
        self._settings["catch_up_seconds"] = random.choice(WINDOWS_SECONDS)
        self._long_gap_step = random.randrange(5 * STEPS)
        """A fifth of the seeds are down for more than a month before one of their steps."""
        self._makes_up_period = random.random() < 1 / 3
        self._names_unknown_times = False

    @property
    def _now_ms(self):
        return EPOCH_MS + self.world.timeline.now_ns // MILLISECOND

    def run(self):
        with mock.patch.object(owed, "MAX_ENTRIES", 0 if self.has_short_lists else owed.MAX_ENTRIES):
            self._deploy()
            self.world.boot_all()
            self.world.run_for(self.settling_seconds)
            self.customers.start()
            self.world.run_for(5)
            for step in range(STEPS):
                if step == self._long_gap_step:
                    self._stay_down(32 * DAY)
                self._step()
            self._end_incidents()
            self._repair()
            self.customers.leave()
            self._wait_until_settled()
            self._check()
            check_replay(self._checker, self.world.consistency.records())

    def _read(self, record):
        self._checker.read(self.world.consistency.last_index, record)

    def _items(self):
        """The missing times of the present customers as of the committed log, each with its customer."""
        items = filter(None, MissingWork(self.world.consistency.state, ADMINISTRATOR).items(JOB))
        owned = ((self._checker.by_schedule[item.schedule.schedule], item) for item in items if item.schedule)
        return [(customer, item) for customer, item in owned if customer.subscription is not None]

    # Steps ------------------------------------------------------------------------------------------------------------

    def _step(self):
        [pass_time] = self.random.choices([self._outage, self._reach_due_time, lambda: None], [2, 3, 2])
        pass_time()
        for _ in range(self.random.randint(0, 3)):
            self._draw_incident()()
            self.world.run_for(self.random.choice([0, 0, 1, 6]))
        self.world.run_for(self.random.choice([5, 30, 30, 150]))
        self._judge()

    def _draw_incident(self):
        weights = self._incidents()
        return self.random.choices(list(weights), list(weights.values()))[0]

    def _incidents(self):
        random = self.random
        weights = {
            self._let_customer_act: 10,
            self.customers.change_all_zones: 0.7,
            self._resume_queue: 4,
            partial(self._deploy, max_queued_jobs=random.choice([None, None, 2, 4])): 1.5,
            partial(self._deploy, requires_format=random.random() < 0.4): 1.5,
            partial(self._deploy, catch_up_seconds=random.choice(WINDOWS_SECONDS)): 1.5,
            partial(setattr, self.world, "moves_ms", random.choice([FAST_MOVES_MS, FAST_MOVES_MS, (2000, 9000)])): 1,
            partial(setattr, self.world, "success_share", random.choice([1.0, 1.0, SUCCESS_SHARE, 0.4])): 1.5,
            partial(chaos.crash, self): 1.5,
            partial(chaos.transfer, self): 1,
            partial(chaos.cut, self): 1,
        }
        if self.has_operator:
            weights |= {self._cancel: 1.5, self._send_by_hand: 1, self._name_time: 2, self._repair_meanwhile: 0.7}
            weights |= {self._dismiss: 0.7, self._dismiss_schedule: 1.5, self._dismiss_run: 2}
        return weights

    def _let_customer_act(self):
        self.customers.act([customer for customer, _ in self._items()])

    def _outage(self):
        seconds = self.random.choices([HOUR, DAY, 4 * DAY, 10 * DAY, 33 * DAY], [3, 8, 5, 1, 0.3])[0]
        is_too_long = self._now_ms + 1000 * seconds > EPOCH_MS + 80 * DAY_MS  # the model knows no summer time
        self._stay_down((HOUR if is_too_long else seconds) + self.random.randrange(HOUR))

    def _reach_due_time(self):
        """The cluster is down until shortly before or after it, since idle hours would take long to simulate."""
        due, _ = self.world.consistency.state.schedules.next_due() or (0, None)
        seconds = (due - self._now_ms) // 1000 + self.random.choice([-40, -40, -40, 30, DAY + 30])
        if 0 < seconds < 3 * DAY:
            self._stay_down(seconds)
            self.world.run_for(self.random.choice([0, 40]))

    def _stay_down(self, seconds):
        """Sometimes a request waits for the new leader, and finds overdue times."""
        world = self.world
        world.run_for(8)  # a node that has crashed boots within this time
        for host in world.live:
            world.crash(host.name)
        world.run_for(seconds)
        for host in world.hosts.values():
            host.clock.correct(world.timeline.now_ns)  # after days of drift, the nodes would refuse each other
        self._while_down()
        world.boot_all()
        if self.random.random() < 0.3:
            self._let_customer_act()
        world.run_until(lambda: world.leader is not None, within_seconds=120)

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

    def _judge(self):
        """Only if the leader has had nothing to write for some seconds."""
        world = self.world
        leader, index, at = world.leader, world.consistency.last_index, self._now_ms
        if leader not in world.live:
            return
        token = world.query(leader.name, ShowGauges(True))
        world.run_for(REST_SECONDS)
        is_whole = leader is world.leader and len(world.live) == len(world.hosts)
        if not is_whole or not leader.raft.commit == leader.raft.last_index == index:
            return
        at += leader.clock.now(world.timeline.now_ns).wall_ms - self._now_ms
        gauges = getattr(getattr(world.clients.responses.get(token), "value", None), "definitions", ())
        gauge = next((row.missing_times for row in gauges if row.definition == JOB), None)
        state = world.consistency.state
        table = state.owed.by_id
        rows = {each: table.get(schedule_of(each), owed.Owed()) for each in self._checker.customers}
        missing = {
            customer: {day_of_owed(state, schedule_of(customer), each) for each in row.instants_between(0, END_OF_TIME)}
            for customer, row in rows.items()
        }
        counted = {customer: row.unlisted_total if self.has_short_lists else 0 for customer, row in rows.items()}
        self._checker.periods.check(missing, counted, gauge, at)

    # The operator -----------------------------------------------------------------------------------------------------

    def _cancel(self):
        if unfinished := self._checker.periods.unfinished_runs():
            self._send(CancelRun(self.random.choice(unfinished), True))

    def _send_by_hand(self):
        if schedule := schedule_of(self.random.choice(self._checker.customers)):
            self._send(RunSchedule(JOB, schedule, self._job.new_run(), True))

    def _dismiss_schedule(self):
        if lacking := [customer for customer, _ in self._items()]:
            command = DismissSchedule(JOB, schedule_of(self.random.choice(lacking)), True)
            self._send(self._history.reader().complete_dismissal(command))

    def _dismiss_run(self):
        if failed := [item.run for _, item in self._items() if item.run]:
            self._send(self._history.reader().complete_dismissal(DismissRun(JOB, self.random.choice(failed), True)))

    def _name_time(self):
        """`schedule run --for`, for a time that may have run."""
        if unknown := [(customer, item) for customer, item in self._items() if item.may_have_run]:
            customer, item = self.random.choice(unknown)
            run = self._job.new_run()
            self._checker.periods.name(run)
            self._send(RunSchedule(JOB, schedule_of(customer), run, True, instant=item.instant))
            self._count_case("times named")

    def _repair_meanwhile(self):
        """As on a node, its reads wait for the whole log. It would wait for ever for room in a paused queue."""
        leader = self.world.leader
        is_committed = leader is not None and leader.raft.last_index == self.world.consistency.last_index
        if is_committed and JOB not in self.world.consistency.state.restrictions.pauses:
            self._make_up()

    def _plan(self, job, days):
        first, last = map(date.fromisoformat, (days[0], days[-1]))
        return plan_job(job, first, last, includes_unknown=self._names_unknown_times), None

    def _make_up(self):
        """Returns whether the command has found anything to do."""
        if self._makes_up_period:
            days = day_of(EPOCH_MS - LONGEST_PERIOD_MS, "UTC"), day_of(self._now_ms + DAY_MS, "UTC")
            return bool(self._command(days, people=1))
        with suppress(Interrupted):
            return self._retry_missing()
        return True

    def _retry_missing(self):
        """One pass through the list. A colleague may send the same items just before."""
        job, colleague = (SimulatedJob(self, self._history, JOB) for _ in range(2))
        send = {"includes_unknown": self._names_unknown_times}
        done, earlier_waits = set(), 0
        while items := [each for each in self._repairable_items() if each.id not in done][:MAX_REPETITIONS]:
            is_overtaken = self.random.random() < 0.3
            job.before_send = partial(colleague.retry_missing, items, **send) if is_overtaken else lambda: None
            result = job.retry_missing(items, **send)
            done.update(each.id for each in items[: len(result.refusals)])
            self._count_case("repairs by the list at once" if is_overtaken else "repairs by the list")
            if result.refusals:
                earlier_waits = job.waits
            else:
                job.wait_for_room(result.no_room)
                assert job.waits - earlier_waits < MAX_WAITS, f"the command does not get past {items[0]}: {result}"
        return bool(done) or job.waits > 0

    def _repairable_items(self):
        items = [item for _, item in self._items()]
        missing = [each for each in items if each.state == "Missing"]
        if self._names_unknown_times:
            return missing
        # While a time may be another customer's, a period doubts all times before its schedule's last edit.
        doubted = {each.schedule.schedule for each in items if each.may_have_run and each.is_outdated}
        if self._makes_up_period:
            missing = [e for e in missing if e.schedule.schedule not in doubted or e.instant > e.schedule.added_at]
        return [each for each in missing if not each.may_have_run]

    # The end ----------------------------------------------------------------------------------------------------------

    def _end_incidents(self):
        self.world.run_for(self.settling_seconds)
        self.faults_active = False
        self.world.success_share = 1.0
        self.world.moves_ms = (1, 60)
        self._deploy(requires_format=False)
        self.customers.resume_all()
        self._resume_queue()
        self._end_faults()
        self._work_off()

    def _work_off(self):
        self._wait_until_settled()
        self.world.run_for(REST_SECONDS)
        self._wait_until_settled()
        self._judge()

    def _repair(self):
        """The plain command comes first. Then the operator has found out that the other times did not run."""
        self._repeat_command()
        self._names_unknown_times = True
        self._checker.periods.name_all_that_may_have_run()
        self._repeat_command()

    def _repeat_command(self):
        for _ in range(MAX_COMMANDS):
            if not self._make_up() or not self._repairable_items():
                break
            self._work_off()
        left = [(each.id, each.cause, each.day) for each in self._repairable_items()]
        assert not left, f"the command leaves {left}"
        self._work_off()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=0)
    parser.add_argument("--seeds", type=int, default=10)
    arguments = parser.parse_args()
    cases = Counter()
    for seed in range(arguments.first, arguments.first + arguments.seeds):
        sys.stdout.write(f"seed {seed}\n")
        sys.stdout.flush()
        scenario = Periods(seed)
        scenario.run()
        cases.update(scenario.cases)
    for name, count in sorted(cases.items()):
        sys.stdout.write(f"{count:>8,}  {name}\n")
    sys.stdout.write(f"{arguments.seeds} seeds have passed\n")


if __name__ == "__main__":
    main()
