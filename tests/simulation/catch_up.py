"""Weeks of daily reports with `CatchUpSeconds`: `python -m tests.simulation.catch_up --first 1000 --seeds 10`.

Six `customers` in four zones move their reports, change their input, bounds and policy, pause and leave. The cluster is
down for hours or weeks, changes its leader, and has full queues, failing runs and wrong deployments. The key is changed
and removed. In a third of the seeds an operator also cancels, dismisses and sends reports by hand.

After each step, the model judges the faults, the gauge and the waiting times. At the end, an operator repairs by the
list, or in a third of the seeds makes up the whole period. Then no time may be missing.
"""

import argparse
import sys
from collections import Counter
from contextlib import suppress
from datetime import date
from functools import partial
from random import Random
from unittest import mock

from slimjobs.core.decide.commands import MAX_REPETITIONS
from slimjobs.core.machine.inputs import WebhooksLoaded
from slimjobs.core.work.job_plan import plan_job
from slimjobs.deploy.simulation.timeline import MILLISECOND
from slimjobs.projections.work import owed
from slimjobs.projections.work.unmet import END_OF_TIME
from tests.simulation.checkers.customer_checker import Request
from tests.simulation.checkers.customer_model import DAY_MS, LONGEST_PERIOD_MS, MINUTE_MS, OFFSETS_MS, day_of, time_text
from tests.simulation.customers import EDITED, JOB, SKIPS_TO_OPS, Customers
from tests.simulation.engine import chaos
from tests.simulation.engine.cluster_world import EPOCH_MS
from tests.simulation.engine.simulated_job import Interrupted, SimulatedJob
from tests.simulation.incidents import FAST_MOVES_MS, MAX_COMMANDS, SUCCESS_SHARE, Incidents
from tests.simulation.notifications import Receivers

HOUR, DAY = 3600, 86_400
STEPS = 50
WINDOWS_SECONDS = (6 * HOUR, 2 * DAY, 7 * DAY, 7 * DAY, 40 * DAY)
SHORT_LIST = 9
"""The entries that a schedule has when other schedules have used up the shared list."""

MAX_WAITS = 1000
"""How often the command may wait for room without getting past an item."""

REST_SECONDS = 8
"""A new leader waits for five seconds, and tries again each second."""


class DailyCustomers(Customers):
    """They act only when the scenario says so."""

    aliases = tuple((JOB, f"customer-{number}") for number in range(6))
    choices = {  # noqa: RUF012 - it is never changed
        "times": ("30 0 * * *", "0 9 * * *", "0 9 * * *", "30 23 * * *", "0 */6 * * *"),
        "policy": (*["Allow"] * 8, "Forbid", "Replace"),
        "deadline_seconds": (200, 200, HOUR, 3 * DAY),
        "zone": tuple(OFFSETS_MS),
    }
    edited = (*EDITED, "zone")
    weights = (6, 0.5, 3, 0.2, 0.2)
    has_bounds = True

    def start(self):
        self.has_trouble = True
        self._wanted = {customer: self._new_report(customer) for customer in self._customers}
        self._send_all()

    def act(self):
        """Those who lack a time act more often."""
        lacking = [each for each in self._customers if self.checker.catch_up.of(each).missing]
        self._act(self._random.choice(self._customers + 2 * lacking))

    def resume_all(self):
        for customer in self._customers:
            self._advance(self._send(Request(customer, "resume")))

    def _with_bounds(self, report):
        """The bounds are within some days of the present time."""
        if not self.has_bounds:
            return report
        random = self._trouble
        now = EPOCH_MS + self._world.timeline.now_ns // MILLISECOND
        first = now // MINUTE_MS * MINUTE_MS + random.randint(-5, 0) * DAY_MS
        last = first + random.randint(1, 9) * DAY_MS
        not_before = random.choice([None, None, time_text(first), day_of(first, report.zone)])
        not_after = random.choice([None, None, None, None, time_text(last), day_of(last, report.zone)])
        return report._replace(not_before=not_before, not_after=not_after)


class CatchUp(Incidents):
    """One seed.

    With `has_short_lists`, the key applies throughout and there are no bounds, so that the model knows every entry.
    """

    keeps_key = False

    def __init__(self, seed, customers=DailyCustomers):
        super().__init__(seed, customers)
        random = Random(f"{seed} catch-up")
        self.has_operator = random.random() < 1 / 3
        self.has_short_lists = random.random() < 0.25
        self._catch_up = self._checker.catch_up
        self._settings |= {"catch_up_seconds": random.choice(WINDOWS_SECONDS), "notify": SKIPS_TO_OPS}
        self._long_gap_step = random.randrange(5 * STEPS)
        """A fifth of the seeds are down for more than a month before one of their steps."""
        self._makes_up_period = random.random() < 1 / 3
        self._names_unknown_times = False
        self._receivers = Receivers(self.world, seed, self._catch_up)
        self._receivers.on_fault_message = lambda _: None  # the model reads these messages in the log
        self.world.consistency.on_record = lambda *_: self._receivers.check_skips()
        for host in self.world.hosts.values():
            host.start_inputs["webhooks"] = WebhooksLoaded(frozenset({"ops"}), faults={"ops": 0})
        if self.has_short_lists:
            self.customers.choices = self.customers.choices | {"policy": ("Allow",)}
            self.customers.has_bounds = False
            for customer in self._checker.customers:
                self._catch_up.of(customer).list_size = SHORT_LIST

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
            self.customers.check()

    def _read(self, record):
        self._checker.read(self.world.consistency.last_index, record)
        self._receivers.read(record)

    def unsettled(self):
        return super().unsettled() + self._receivers.unsettled()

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
            self.customers.act: 10,
            partial(self._deploy, max_queued_jobs=random.choice([None, None, 2, 4])): 1.5,
            partial(self._deploy, requires_format=random.random() < 0.4): 1.5,
            partial(self._deploy, catch_up_seconds=random.choice(WINDOWS_SECONDS)): 1.5,
            partial(self._deploy, catch_up_seconds=None): 0 if self.has_short_lists or self.keeps_key else 0.3,
            partial(setattr, self.world, "moves_ms", random.choice([FAST_MOVES_MS, FAST_MOVES_MS, (2000, 9000)])): 1,
            partial(setattr, self.world, "success_share", random.choice([1.0, 1.0, SUCCESS_SHARE, 0.4])): 1.5,
            partial(chaos.crash, self): 1.5,
            partial(chaos.transfer, self): 1,
        }
        if self.has_operator:
            weights |= {self._cancel: 1.5, self._dismiss: 0.7, self._send_by_hand: 1}
        return weights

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
            self.customers.act()
        world.run_until(lambda: world.leader is not None, within_seconds=120)

    def _while_down(self):
        """What happens at the end of an outage."""

    def _judge(self):
        world = self.world
        before = world.leader, world.consistency.last_index, self._now_ms
        self.customers.look()
        world.run_for(REST_SECONDS)
        leader, index, at = before
        is_whole = leader is not None and leader is world.leader and len(world.live) == len(world.hosts)
        if is_whole and leader.raft.commit == leader.raft.last_index == index:
            at += leader.clock.now(world.timeline.now_ns).wall_ms - self._now_ms
            self._catch_up.check_at_rest(at)
            self._judge_periods(at)

    def _judge_periods(self, at):
        """By what the service holds to be missing."""
        table = self.world.consistency.state.owed.by_id
        rows = {each: table.get(each.schedule, owed.Owed()) for each in self._checker.customers}
        missing = {customer: set(row.instants_between(0, END_OF_TIME)) for customer, row in rows.items()}
        counted = {customer: row.unlisted_total for customer, row in rows.items()}
        self._checker.periods.check(missing, counted, self.customers.gauge, at)

    # The end ----------------------------------------------------------------------------------------------------------

    def _end_incidents(self):
        self.world.run_for(self.settling_seconds)
        self.faults_active = False
        self.world.success_share = 1.0
        self.world.moves_ms = (1, 60)
        self._deploy(requires_format=False, catch_up_seconds=self._settings["catch_up_seconds"] or DAY)
        self.customers.resume_all()
        self._end_faults()
        self._work_off()

    def _work_off(self):
        """Each waiting time gets its run, unless its day's new time is still to come."""
        at = self._now_ms
        self._wait_until_settled()
        self.world.run_for(REST_SECONDS)
        self._wait_until_settled()
        self._catch_up.check_at_rest(at - MINUTE_MS)
        self._judge()

    def _plan(self, job, days):
        return plan_job(job, date.fromisoformat(days[0]), date.fromisoformat(days[-1])), None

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
        missing = (each for each in self.customers.missing_items() if each.state == "Missing" and each.schedule)
        return [each for each in missing if self._names_unknown_times or not each.may_have_run]

    def _repair(self):
        for _ in range(MAX_COMMANDS):
            if not self._make_up() or not self._left_over():
                break
            self._work_off()
        assert not self._left_over(), f"the command leaves {self._left_over()}"
        self.world.run_for(180)  # the faults end
        self._judge()

    def _left_over(self):
        """The missing times that the command must make up."""
        backlogs = {str(each): self._catch_up.of(each) for each in self._checker.customers}
        return [
            (name, instant, why)
            for name, backlog in backlogs.items()
            for instant, why in backlog.missing.items()
            if instant not in backlog.counted and not backlog.awaits_new_time(instant, self._now_ms)
        ]


def main(scenario_type=CatchUp):
    parser = argparse.ArgumentParser(description=sys.modules[scenario_type.__module__].__doc__)
    parser.add_argument("--first", type=int, default=0)
    parser.add_argument("--seeds", type=int, default=10)
    arguments = parser.parse_args()
    cases = Counter()
    for seed in range(arguments.first, arguments.first + arguments.seeds):
        sys.stdout.write(f"seed {seed}\n")
        sys.stdout.flush()
        scenario = scenario_type(seed)
        scenario.run()
        cases.update(scenario.cases)
    for name, count in sorted(cases.items()):
        sys.stdout.write(f"{count:>8,}  {name}\n")
    sys.stdout.write(f"{arguments.seeds} seeds have passed\n")


if __name__ == "__main__":
    main()
