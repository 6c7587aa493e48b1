"""Simulated receivers of webhooks, their faults, and the check that every notification ends on record."""

from __future__ import annotations

from collections import Counter
from functools import partial
from random import Random

import msgspec

from slimjobs.core.machine.attention.missing_work import MissingWork
from slimjobs.core.machine.inputs import DeliveryEnded
from slimjobs.core.machine.leader.notifier import NOTIFICATION_BYTES
from slimjobs.core.machine.stepping import at_once
from slimjobs.deploy.simulation.timeline import MILLISECOND, SECOND
from slimjobs.eventlog.events.cluster import DefinitionDeclared, DefinitionRemoved
from slimjobs.eventlog.events.definitions import JOB_OUTCOMES, NotifyOutcome, Subscription
from slimjobs.eventlog.events.notifications import GiveUpReason, JobOverdue, NotificationDelivered, NotificationGivenUp
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.events.runs import CANCELLED, FailuresExpired, RunDeleted, RunEnqueued, RunFailed, RunSucceeded
from slimjobs.eventlog.events.schedules import (
    JobDismissed,
    MakeUpGivenUp,
    ScheduleAdded,
    ScheduleRemoved,
    ScheduleSkipped,
    SkipReason,
)
from slimjobs.projections.notifications.health import HOLD_BACK_LEVEL
from slimjobs.projections.notifications.tables import SKIP_WINDOW_MS, unpack_notification
from slimjobs.projections.schedules.inputs import input_matcher
from slimjobs.projections.work.queries import failed_schedules, is_held_by_pause
from slimjobs.projections.work.unmet import Cause
from tests.simulation.checkers.invariants import Invariant
from tests.simulation.lapses import LapseChecker
from tests.simulation.refused_times import RefusalChecker

WEBHOOKS = ("ops", "chat")
FAILED, SUCCEEDED, SKIPPED, FIRST_FAILURE, OVERDUE, RECOVERED, WAS_CANCELLED = JOB_OUTCOMES
SUBSCRIPTIONS = (Subscription("ops", JOB_OUTCOMES), Subscription("chat", (FAILED,), output_lines=5))
TIMEOUT_NS = 15 * SECOND
MAY_GIVE_UP = RunDeleted | RunFailed | FailuresExpired | ScheduleAdded | ScheduleRemoved | JobDismissed


class Receivers:
    """The receivers of a world. In half of the seeds, jobs notify them; in half, jobs can be overdue.

    `faults`: how each webhook misbehaves now. `owed`: the runs that a webhook must be told of, by the committed log.
    `skips_owed`: the same for the number of skipped instants. `on_fault_message` gets each message about faults that
    arrives; it is None unless a webhook has `Faults`.
    """

    def __init__(self, world, seed):
        self._world = world
        self._random = rng = Random(f"{seed} webhooks")
        self.notify = SUBSCRIPTIONS if rng.random() < 0.5 else ()
        self._deadline_seconds, self._max_pending = rng.choice([20, 86_400]), rng.choice([6, 5000])
        self.faults = {}
        self.on_fault_message = None
        self._versions, self._current, self._accepted, self._enqueued = {}, {}, {}, {}
        self._owed, self._ended, self._skips_owed = set(), set(), Counter()
        self._first_tries, self._unfinished = {}, set()
        self._sent, self._received = {}, set()
        self._expected_seconds = rng.choice([[None], [None, 1, 2, 8]])
        self._lapses, self._lapses_owed, self._failing = LapseChecker(world.consistency.checked), Counter(), set()
        self._unrecovered, self._lapsed, self._successes = set(), set(), []
        self._refusals = RefusalChecker(world.consistency.checked)
        for host in world.hosts.values():
            host.settings = msgspec.structs.replace(
                host.settings,
                notification_deadline_seconds=self._deadline_seconds,
                max_pending_notifications=self._max_pending,
            )
        world.on_delivery = self._on_request

    def subscribe(self):
        """Give the jobs their `Notify`."""
        world = self._world
        for name in sorted(world.definitions.keys() - {"default"}):
            world.definitions[name] = msgspec.structs.replace(
                world.definitions[name], notify=self.notify, expect_success_seconds=self.draw_expected_seconds()
            )

    def draw_expected_seconds(self):
        """A value for `ExpectSuccessSeconds`."""
        return self._random.choice(self._expected_seconds)

    def _on_request(self, started, respond):
        # The committed log is read after the call that made the request.
        self._world.timeline.after(0, partial(self._check_request, started))
        fault = self.faults.get(started.webhook)
        delay_ns = TIMEOUT_NS if fault in ("hangs", "loses responses") else self._random.randint(1, 20) * MILLISECOND
        if fault in (None, "loses responses"):
            self._received.add(started.id)
            if started.notification.outcome is NotifyOutcome.FAULTS:
                self._world.timeline.after(0, partial(self.on_fault_message, started))
        ended = DeliveryEnded(started.webhook, started.id, fault or "", is_timeout=delay_ns == TIMEOUT_NS)
        self._world.timeline.after(delay_ns, partial(respond, ended))

    def _check_request(self, started):
        self._world.consistency.checked.count(Invariant.NOTIFIED)
        notification = started.notification
        assert notification.index <= self._world.consistency.last_index, f"{started} is sent before it is committed"
        if notification.run is not None:
            about = started.webhook, notification.run, notification.outcome
            assert about in self._owed or about in self._ended, f"{started} reports what is not in the log"
            assert self._sent.setdefault(about, started.id) == started.id, f"{started} has had another id"
            assert notification.first_id == self._first_tries[notification.run], f"{started} names another first try"
        content = msgspec.structs.replace(notification, pending_since=0)
        assert self._sent.setdefault(started.id, content) == content, f"{started} has had another content"

    def read(self, record):
        """Track what is owed, and check each notification that ends. The record is not applied yet."""
        self._refusals.read(record)
        for event in record.events:
            self._lapses.read(event, record.at)
            match event:
                case DefinitionDeclared(number, name, _, definition):
                    self._versions[number], self._current[name] = (name, definition.notify), definition.notify
                case DefinitionRemoved(name):
                    del self._current[name]
                    self._forget_trouble(name)
                case RunEnqueued(run):
                    self._accepted[run], self._enqueued[run] = self._versions[event.definition], event
                    self._first_tries.setdefault(run, run)
                    self._unfinished.add(run)
                case RunSucceeded(run) | RunFailed(run) | RunDeleted(run) if run in self._unfinished:
                    self._unfinished.remove(run)
                    self._run_ended(event, record.at)
                case JobOverdue(name):
                    self._lapses_owed.update((each.webhook, name) for each in self._current[name] if OVERDUE in each.on)
                case ScheduleSkipped() if event.reason is not SkipReason.PAUSED and not self._refusals.defers(event):
                    self._skips_owed.update(dict.fromkeys(self._subscribers_to_skips(event.job), event.count))
                case MakeUpGivenUp():
                    self._skips_owed.update(self._subscribers_to_skips(event.job))
                case NotificationDelivered() | NotificationGivenUp():
                    self._end(event, record.at)

    def _subscribers_to_skips(self, job):
        return [each.webhook for each in self._current.get(job, ()) if SKIPPED in each.on]

    def _run_ended(self, event, at):
        if isinstance(event, RunSucceeded):
            self._succeeded(event.run, at)
        elif isinstance(event, RunDeleted) or event.reason == CANCELLED:
            self._owe(event.run, (WAS_CANCELLED,))
        elif event.requeued_as is None:
            self._failed(event.run)
        else:
            self._first_tries[event.requeued_as] = self._first_tries[event.run]

    def _succeeded(self, run, at):
        name, _ = self._accepted[run]
        self._successes.append(run)
        if name in self._lapses.overdue:
            self._lapsed.add(name)
        if name in self._failing and not self._leaves_a_failure(run):
            self._failing.remove(name)
        self._lapses.succeeded(name, at)

    def after(self, record):
        """Judge the successes of a record that was just applied, and follow the work that it has given up."""
        while self._successes:
            self._judge_success(self._successes.pop(0))
        health = self._world.consistency.state.health
        for name in sorted(self._unrecovered | self._lapsed):
            has_lost_failure = name in self._unrecovered and not health.of(name).has_unrecovered_failure(name)
            has_lost_lapse = name in self._lapsed and not health.of(name).is_lapse_held_back
            if has_lost_failure or has_lost_lapse:
                assert any(isinstance(each, MAY_GIVE_UP) for each in record.events), f"{name} has lost its recovery"
                self._forget_trouble(name)

    def _judge_success(self, run):
        state = self._world.consistency.state
        name, _ = self._accepted[run]
        if name not in self._unrecovered | self._lapsed:
            self._owe(run, (SUCCEEDED,))
            return
        if state.level < HOLD_BACK_LEVEL:
            is_held_back = name in self._failing
            self._lapsed.discard(name)
        else:
            missing = at_once(MissingWork(state, ADMINISTRATOR).summary(name))
            is_held_back = bool(missing.total or missing.paused)
            if self._enqueued[run].group is not None:  # its group's missing work may hold it back too
                is_held_back |= name in state.health.of(name).held_back or state.health.of(name).is_lapse_held_back
        self._owe(run, (SUCCEEDED,) if is_held_back else (RECOVERED, SUCCEEDED))
        if not is_held_back:
            self._forget_trouble(name)

    def _forget_trouble(self, name):
        for names in (self._failing, self._unrecovered, self._lapsed):
            names.discard(name)

    def _leaves_a_failure(self, run):
        """Whether a schedule of the job has a failed time that this success does not settle."""
        state, enqueued = self._world.consistency.state, self._enqueued[run]
        for schedule, _ in failed_schedules(state, enqueued.job):
            if enqueued.scheduled_at is not None:
                is_own, through = state.owed.schedule_of(run) == schedule.schedule, enqueued.scheduled_at
            else:
                has_input = input_matcher(enqueued, state.versions[enqueued.definition].definition, state.level)
                is_own, through = has_input(schedule.plan.overrides), state.active[run].enqueued_at
            unmet = state.owed.by_id[schedule.schedule].unmet()
            for time in (each for each in unmet if each.cause is Cause.FAILED and not is_held_by_pause(schedule, each)):
                is_covered = enqueued.scheduled_at == time.instant if time.is_named else through >= time.instant
                if not (is_own and is_covered):
                    return True
        return False

    def _failed(self, run):
        name, _ = self._accepted[run]
        self._owe(run, (FAILED,) if name in self._failing else (FIRST_FAILURE, FAILED))
        if name in self._current:
            self._failing.add(name)
            self._unrecovered.add(name)

    def _owe(self, run, outcomes):
        """Each webhook of the run is owed the first of these outcomes that it wants."""
        for each in self._accepted[run][1]:
            if wanted := [outcome for outcome in outcomes if outcome in each.on]:
                self._owed.add((each.webhook, run, wanted[0]))

    def _end(self, event, at):
        self._world.consistency.checked.count(Invariant.NOTIFIED)
        queues = self._world.consistency.state.notifications.queues
        pending = unpack_notification(queues[event.webhook].pending[event.notification])
        if isinstance(event, NotificationDelivered):
            assert event.notification in self._received, f"{event} has not reached its receiver"
        elif event.reason is GiveUpReason.DEADLINE:
            assert at >= pending.pending_since + 1000 * self._deadline_seconds, f"{event} comes too early"
        else:
            weight = sum(1 + len(each) // NOTIFICATION_BYTES for q in queues.values() for each in q.pending.values())
            assert weight > self._max_pending, f"{event} has no cause"
        if event.outcome is NotifyOutcome.FAULTS:  # `FaultAlerts` knows what is owed
            return
        if event.outcome is OVERDUE:
            assert self._lapses_owed[event.webhook, event.job] > 0, f"{event} is not owed"
            self._lapses_owed[event.webhook, event.job] -= 1
        elif event.run is None:
            self._skips_owed[event.webhook] -= pending.details.count
        else:
            about = event.webhook, event.run, event.outcome
            assert about in self._owed, f"{event} is not owed"
            self._owed.remove(about)
            self._ended.add(about)

    def check_skips(self):
        """Call it after a record is applied. Each skipped time that is owed has its notification at once."""
        self._world.consistency.checked.count(Invariant.NOTIFIED)
        for name in WEBHOOKS:
            queue = self._world.consistency.state.notifications.queues.get(name)
            unsent = () if queue is None else (*map(unpack_notification, queue.pending.values()), *queue.held.values())
            count = sum(each.details.count for each in unsent if each.outcome is SKIPPED)
            assert count == self._skips_owed[name], f"{name} will get {count} skips, not {self._skips_owed[name]}"

    def unsettled(self):
        """What is still owed. Skipped instants may be held until their window ends."""
        pending = [f"{webhook} is not notified of {run.hex()}" for webhook, run, _ in sorted(self._owed)]
        pending += [f"{webhook} is not notified that {name} is overdue" for webhook, name in +self._lapses_owed]
        pending += self._lapses.unsettled()
        leader, held = self._world.leader, Counter()
        now_ms = 0 if leader is None else leader.clock.now(self._world.timeline.now_ns).wall_ms
        pending += self._refusals.unsettled(now_ms)
        for name, queue in self._world.consistency.state.notifications.queues.items():
            in_time = (each for job, each in queue.held.items() if now_ms < queue.windows[job] + SKIP_WINDOW_MS)
            held[name] = sum(each.details.count for each in in_time)
        return pending + [
            f"{name} misses skipped instants" for name in WEBHOOKS if self._skips_owed[name] != held[name]
        ]


def break_receiver(simulation, fault):
    """One receiver misbehaves for a while."""
    receivers = simulation.receivers
    if receivers.notify or receivers.on_fault_message:
        webhook = simulation.random.choice(WEBHOOKS)
        receivers.faults[webhook] = fault
        simulation.world.record_line("the receiver of", webhook, fault)
        simulation.later((1000, 40_000), partial(receivers.faults.pop, webhook, None))
