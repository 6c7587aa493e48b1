"""Plays a recording's inputs through the production decisions, scheduler and fold, under another configuration.

It stands in for a leader's clock and for the orchestrator. Things happen in one of two ways:

    at a recorded position   inputs; and ends and timers that the record has at the same time
    at a time                all other ends and timers

Positions keep the recorded order within a millisecond and across clock resets. They determine only when a decision is
made. Its result always comes from the production code.
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import count
from typing import Final

import msgspec

from slimjobs.core.audit.what_if import recording as what_if_recording
from slimjobs.core.audit.what_if.digests import with_recorded_keys
from slimjobs.core.audit.what_if.figures import PeriodMeter
from slimjobs.core.decide import commands
from slimjobs.core.decide.decision import Decision, Limits
from slimjobs.core.decide.definitions import decide_configuration
from slimjobs.core.decide.dismissal import next_cancellations
from slimjobs.core.decide.errors import Refusal
from slimjobs.core.decide.pools import end_due_holds, next_hold_end
from slimjobs.core.decide.recovery import recover
from slimjobs.core.decide.runs.admission import admit
from slimjobs.core.decide.runs.cancellation import decide_ending
from slimjobs.core.decide.runs.delays import decide_start, end_delays, next_delay_end
from slimjobs.core.decide.runs.eviction import with_evictions
from slimjobs.core.decide.runs.follow_ups import decide_follow_ups, due_follow_ups
from slimjobs.core.decide.runs.group_ends import next_group_step
from slimjobs.core.decide.runs.requeue import with_requeues
from slimjobs.core.decide.runs.trigger import decide_trigger
from slimjobs.core.decide.schedules.management import (
    decide_declared,
    decide_pause,
    decide_remove_schedule,
    skip_before_change,
)
from slimjobs.core.machine.inputs import Now
from slimjobs.core.machine.leader.follow_ups import DISK_FULL
from slimjobs.core.machine.leader.scheduler import Scheduler
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.eventlog.events import causes, runs
from slimjobs.eventlog.events import cluster as cluster_events
from slimjobs.eventlog.events.actors import RecordActors
from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.eventlog.events.foreign_jobs import ForeignJobsChanged
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.events.queues import PoolPaused, PoolResumed, QueueLimitChanged, QueuePaused, QueueResumed
from slimjobs.eventlog.events.record import Event, Record
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL, Rights
from slimjobs.eventlog.events.schedules import (
    Author,
    MakeUpGivenUp,
    Plan,
    ScheduleAdded,
    ScheduleFired,
    ScheduleId,
    ScheduleMadeUp,
    SchedulePaused,
    ScheduleRemoved,
    ScheduleResumed,
    ScheduleSkipped,
)
from slimjobs.eventlog.raft.types import Index, NodeId
from slimjobs.projections.fold import apply_events, begin_record
from slimjobs.projections.schedules.tables import LATE_MS
from slimjobs.projections.state import EVERY_QUEUE, LoggedEvent, Run, State

UNKNOWN_DURATION_MS: Final = 60_000
"""The assumed duration of a run if the log has no duration for any run of its job."""

_NEVER: Final = 1 << 62

EventListener = Callable[[Sequence[Event]], None]


class _Holder(msgspec.Struct, gc=False):
    """A run that holds a slot. `ticket` identifies its valid entry in a heap of ends; 0 if it has none."""

    facts: what_if_recording.RecordedRun
    is_as_recorded: bool
    ticket: int = 0
    started_at: int = -1  # when its first attempt starts, if it has one

    @property
    def has_outlasted_stop(self) -> bool:
        """Whether its recorded stop came too late to change the outcome."""
        return self.is_as_recorded and self.facts.end is what_if_recording.RecordedEnd.SUCCEEDED


class _ObservedNames:
    """The dependencies that the leader has observed at the simulation's present position."""

    def __init__(self, state: State, recording: what_if_recording.Recording) -> None:
        self._state, self._recording = state, recording
        self._next: dict[str, tuple[int, int, int]] = {}

    def __contains__(self, name: object) -> bool:
        index, known = self._state.index, self._next.get(key := str(name))
        if known is None or known[0] <= index:
            known = self._next[key] = self._recording.next_unobserved(key, index) or (_NEVER, _NEVER, _NEVER)
        return index <= known[2] or self._state.at < known[1] - what_if_recording.UNOBSERVED_MS

    def __iter__(self) -> Iterator[str]:
        return filter(self.__contains__, self._state.dependencies)

    def __len__(self) -> int:
        return sum(1 for _ in self)


class WhatIfSimulation:
    """Changes `state`, which is the one that the recording began with. `listener` gets every decided event.

    `estimated`: for each job, the admitted runs without a recorded duration. `refusals`: the first reason for each job.
    `cut_short`: for each job, the runs that ended early only because the recorded ones were stopped.
    `assumed_ready`: the dependencies that the leader did not watch at the start.
    """

    def __init__(
        self,
        state: State,
        recording: what_if_recording.Recording,
        configuration: commands.Configure,
        limits: Limits,
        listener: EventListener | None = None,
    ) -> None:
        self.state = state
        self.meter = PeriodMeter(state, configuration.definitions)
        self.estimated = Counter[str]()
        self.cut_short = Counter[str]()
        self.refusals: dict[str, str] = {}
        self.assumed_ready: list[str] = []
        self.configured_in = 0
        self._recording, self._configuration, self._listener = recording, configuration, listener
        self._limits = msgspec.structs.replace(limits, finished_jobs=1)  # ended runs affect no decision
        self._timetables = TimetableCache()
        self._scheduler = Scheduler(self, self._timetables, self, MachineSettings(self._limits), self)
        self._observed = _ObservedNames(state, recording)
        self._holders: dict[runs.RunId, _Holder] = {}
        self._tickets = count(1)
        self._ends_by_position: list[tuple[int, int, int, runs.RunId]] = []
        self._ends_by_time: list[tuple[int, int, runs.RunId]] = []
        self._timers: dict[what_if_recording.TimerKind, tuple[object, what_if_recording.RecordedTimer | None]] = {}
        self._elected_at = 0
        self._declared_plans = {
            each.schedule: each.plan for each in state.schedules.all_in_force() if each.source is not Source.API
        }

    def run(self, from_ms: int, report: Callable[[int], None]) -> None:
        """Simulate the period. `report` gets the index that it has reached."""
        state, recording = self.state, self._recording
        begin_record(state, state.index, max(state.at, from_ms) if state.index else 0)
        state.changed_queues.clear()
        self._apply((cluster_events.LevelRaised(EVENT_LEVEL),))
        self._elect()
        for active in list(state.active.values()):
            self._start(active)
        for deleted in state.deleted.values():
            if deleted.holds_slot and deleted.run not in state.groups:
                facts = recording.run(deleted.run, deleted.job, None)
                self._hold(deleted.run, _Holder(facts, is_as_recorded=True, started_at=facts.started_at), 0)
        if state.configured:
            self._configure()
        for index, record in recording.inputs():
            self._advance(index, record.at)
            begin_record(state, Index(index), record.at)
            self._play(record)
            if index in recording.observed_again:
                self._advance(index + 1, record.at)
                self._admit_waiting()
            report(index)
        self._advance(recording.last_index + 1, recording.until_ms + 1)

    # The scheduler's journal and limiter ----------------------------------------------------------------------------

    def has_backlog(self, cause: str) -> bool:
        return False

    def record(self, events: Sequence[Event], cause: str, wall_ms: int, actors: RecordActors = ()) -> bool:
        self._apply(events)
        return True

    def append(
        self, events: Sequence[Event], cause: str, wall_ms: int, *, new_work: bool, actors: RecordActors = ()
    ) -> bool:
        return self.record(events, cause, wall_ms)

    def decide_new_work(self, decide: Callable[[Limits], Decision | Refusal]) -> Decision | Refusal:
        return decide(self._limits)

    def tight_limits(self) -> None:
        return None

    # A recorded stop was not spared, whatever the leader's reason. Any other is, once the run's job has exited.
    def is_spared(self, run: runs.RunId, now: Now | None = None) -> bool:
        state, holder = self.state, self._holders.get(run)
        if holder is None or not holder.facts.exit_index:
            return False
        facts = holder.facts
        if holder.is_as_recorded:
            return facts.exit_index <= state.index and not 0 <= facts.stopped_at <= state.at
        return state.at - state.active[run].admitted_at >= facts.exited_at - facts.admitted_at

    def end_before(self, events: Iterable[Event], now: Now) -> bool:
        return True  # a finishing run is spared until its recorded end

    # Time -----------------------------------------------------------------------------------------------------------

    def _now(self) -> Now:
        return Now(monotonic_ns=0, wall_ms=self.state.at)

    def _advance(self, index: int, at: int) -> None:
        """Let everything happen that comes before the record with this index and time."""
        state, by_position, by_time = self.state, self._ends_by_position, self._ends_by_time
        while True:
            if cancellations := next_cancellations(state, self._limits):  # of tries that a success has made needless
                self._apply(cancellations)
                continue
            if state.groups.ending and not self._awaits_recorded_step() and self._take_group_step():
                continue
            position, position_at = by_position[0][:2] if by_position and by_position[0][0] < index else (index, at)
            time, timer_at_position, timer_at_time = by_time[0][0] if by_time else _NEVER, None, None
            for kind, due in (
                (what_if_recording.TimerKind.DELAY, next_delay_end(state)),
                (what_if_recording.TimerKind.HOLD, next_hold_end(state)),
                (what_if_recording.TimerKind.SCHEDULE, self._scheduler.next_due_ms),
                (what_if_recording.TimerKind.MAKE_UP, self._scheduler.next_make_up_ms()),
            ):
                if due is None:
                    continue
                recorded = self._recorded_timer(kind, due)
                if recorded is None and due < time:
                    time, timer_at_time = due, kind
                elif recorded is not None and recorded.position < position:
                    position, position_at, timer_at_position = recorded.position, recorded.at, (kind, recorded.wall_ms)
            if max(time, state.at) < position_at:
                begin_record(state, state.index, max(time, state.at))
                if timer_at_time is None:
                    self._end(*heapq.heappop(by_time)[1:])
                else:
                    self._run_timer(timer_at_time, state.at)
            elif position < index:
                begin_record(state, Index(position), max(position_at, state.at))
                if timer_at_position is None:
                    self._end(*heapq.heappop(by_position)[2:])
                else:
                    self._run_timer(*timer_at_position)
            else:
                return

    def _recorded_timer(self, kind: what_if_recording.TimerKind, due: int) -> what_if_recording.RecordedTimer | None:
        first = self.state.schedules.next_due() if kind is what_if_recording.TimerKind.SCHEDULE else None
        schedule = None if first is None else first[1]
        known, key = self._timers.get(kind), (due, schedule)
        if known is None or known[0] != key or (known[1] is not None and known[1].position < self.state.index):
            known = self._timers[kind] = key, self._recording.timer(kind, due, self.state.index, schedule)
        return known[1]

    def _run_timer(self, kind: what_if_recording.TimerKind, wall_ms: int) -> None:
        del self._timers[kind]
        if kind is what_if_recording.TimerKind.DELAY:
            self._apply(end_delays(self.state, wall_ms))
            return
        if kind is what_if_recording.TimerKind.HOLD:
            self._apply(end_due_holds(self.state, wall_ms))
            return
        if kind is what_if_recording.TimerKind.MAKE_UP:
            self._scheduler.make_up(self._now())
            return
        due = self.state.schedules.next_due()
        if due is not None and self.state.at - due[0] > LATE_MS:
            self._elect()
        self._scheduler.fire(self._now())

    def _elect(self) -> None:
        """Begin a new term, so that earlier instants count as missed in an outage."""
        self._elected_at = self.state.at
        self._scheduler.on_elected(self._now())

    def _fire_as_recorded(self, schedule: ScheduleId) -> None:
        """Fire or skip a schedule from the API at the position at which the leader did."""
        state, found = self.state, self.state.schedules.by_id.get(schedule)
        if found is None or found.source is not Source.API:
            return
        is_after_election = found.next_due < self._elected_at <= state.at
        if state.at - found.next_due > LATE_MS and not is_after_election:
            self._elect()
        self._scheduler.fire_one(schedule, self._now())

    # Runs that hold slots -------------------------------------------------------------------------------------------

    def _apply(self, events: Sequence[Event], *, admits: bool = True) -> None:
        """Fold decided events, admit what can start, and react to them as an orchestrator would."""
        state = self.state
        apply_events(state, events)
        events = (*events, *admit(state, self._observed)) if admits else events
        self.meter.read(events, state.at)
        if self._listener is not None:
            self._listener(events)
        for event in events:
            if type(event) is runs.RunAdmitted:
                self._start(state.active[event.run])
            elif type(event) is runs.RunStopping or (type(event) is runs.RunDeleted and event.run in state.deleted):
                self._stop(event.run)
            elif type(event) is runs.RunSucceeded or isinstance(event, runs.RunFailed | runs.RunDeleted | runs.RunGone):
                self._holders.pop(event.run, None)

    def _admit_waiting(self) -> None:
        self.state.changed_queues.add(EVERY_QUEUE)
        self._apply(())

    def _start(self, run: Run) -> None:
        if run.run in self.state.groups:
            return
        facts = self._recording.run(run.run, run.job, run.scheduled_at)
        is_as_recorded = facts.admitted_at == run.admitted_at and not 0 < facts.end_index < self.state.index
        duration_ms = facts.held_ms
        if facts.end is what_if_recording.RecordedEnd.UNKNOWN and not is_as_recorded:
            self.estimated[self.meter.name_of(run.job)] += 1
            median_ms = self._recording.median_ms(run.job)
            duration_ms = max(duration_ms, UNKNOWN_DURATION_MS if median_ms is None else median_ms)
        started_at = run.admitted_at if facts.end is what_if_recording.RecordedEnd.UNKNOWN else -1
        if facts.started_at >= 0:
            started_at = run.admitted_at + facts.started_at - facts.admitted_at
        self._hold(run.run, _Holder(facts, is_as_recorded, started_at=started_at), duration_ms)
        if not run.uid and (facts.is_bound or facts.end is what_if_recording.RecordedEnd.UNKNOWN):
            bound = (runs.RunBound(run.run, "simulated"),)
            apply_events(self.state, bound)
            self.meter.read(bound, self.state.at)

    def _hold(self, run: runs.RunId, holder: _Holder, duration_ms: int) -> None:
        self._holders[run], holder.ticket = holder, next(self._tickets)
        if not holder.is_as_recorded:
            heapq.heappush(self._ends_by_time, (self.state.at + duration_ms, holder.ticket, run))
        elif holder.facts.end_index:
            heapq.heappush(self._ends_by_position, (holder.facts.end_index, holder.facts.ended_at, holder.ticket, run))

    def _stop(self, run: runs.RunId) -> None:
        """Let a cancelled or deleted run keep its slot for as long as the recorded run took to stop."""
        holder = self._holders.get(run)
        if holder is not None and not (holder.is_as_recorded and holder.facts.stopped_at >= self.state.at):
            facts = holder.facts
            stopping_ms = max(0, facts.ended_at - facts.stopped_at) if facts.stopped_at >= 0 else 0
            started_at = holder.started_at if holder.started_at <= self.state.at else -1
            self._hold(
                run, _Holder(facts, is_as_recorded=False, started_at=started_at), min(stopping_ms, facts.held_ms)
            )

    def _end(self, ticket: int, run: runs.RunId) -> None:
        state, holder = self.state, self._holders.get(run)
        if holder is None or holder.ticket != ticket:
            return
        if state.pool_holds and holder.started_at >= 0:
            self._note_start(run, holder.started_at)
        end: Event
        if run in state.deleted:
            end = runs.RunGone(run)
        elif (stop := state.active[run].stop) is not None and not holder.has_outlasted_stop:
            end = runs.RunFailed(run, stop.reason)
        elif holder.facts.end in (what_if_recording.RecordedEnd.SUCCEEDED, what_if_recording.RecordedEnd.UNKNOWN):
            end = runs.RunSucceeded(run)
        elif holder.facts.end is what_if_recording.RecordedEnd.FAILED:
            end = runs.RunFailed(run, "Failed")
        else:
            end = runs.RunFailed(run, runs.CANCELLED)
            self.cut_short[self.meter.name_of(state.active[run].job)] += 1
        events = with_evictions(state, (end,), self._limits)
        if type(end) is runs.RunFailed and not (holder.is_as_recorded and holder.facts.lacked_disk):
            attempt = runs.AttemptEnded(run, 1, state.at, holder.facts.exit_code, "")  # read, but not applied
            wall_ms = state.at - (holder.facts.clock_lag_ms if holder.is_as_recorded else 0)
            events = with_requeues(state, (attempt, *events), self.decide_new_work, wall_ms)[1:]
        self._apply(events + self._follow_ups(events))

    def _note_start(self, run: runs.RunId, at: int) -> None:
        """Add a run's start to the state, just before its end.

        Attempts are not simulated, and only a pool's hold depends on the start.
        """
        state = self.state
        if run in state.active:
            state.active[run].events.append(LoggedEvent(state.index, at, runs.AttemptStarted(run, 1, at)))
        elif state.deleted[run].started_at is None:
            state.deleted[run] = msgspec.structs.replace(state.deleted[run], started_at=at)

    def _awaits_recorded_step(self) -> bool:
        state = self.state
        return any(self._recording.has_due_step(run, state.index, state.at) for run in state.groups.ending)

    def _take_group_step(self) -> bool:
        """End a group, or items of a cancelled one. Returns whether there was anything to end."""
        if events := next_group_step(self.state, self._limits, self.is_spared):
            self._apply(events + self._follow_ups(events))
        return bool(events)

    def _follow_ups(self, ends: tuple[Event, ...]) -> tuple[Event, ...]:
        """Decide the follow-ups of the runs that end.

        If a run ends at its recorded time, and a full disk dropped its follow-ups then, they are dropped again.
        """
        due = due_follow_ups(self.state, ends)
        parents = (self._recording.run(each.parent, "", None) for each in due)
        if any(facts.lacked_disk and facts.ended_at == self.state.at for facts in parents):
            return tuple(runs.FollowUpDropped(each.parent, each.target, DISK_FULL) for each in due)
        return decide_follow_ups(self.state, ends, self._decide_follow_up) if due else ()

    def _decide_follow_up(self, trigger: commands.Trigger, may_use_reserve: bool) -> Decision | Refusal:
        limits = self._limits.of(may_use_reserve=may_use_reserve)
        return decide_trigger(self.state, trigger, limits, False, self.state.at)

    # Inputs ---------------------------------------------------------------------------------------------------------

    def _play(self, record: Record) -> None:
        if record.cause == causes.GROUP:
            self._take_group_step()
            return
        state, events = self.state, record.events
        due = {event.run for event in events if type(event) is runs.RunDue}
        items: dict[runs.RunId | None, list[runs.RunEnqueued]] = {}
        for event in events:
            if type(event) is runs.RunEnqueued:
                items.setdefault(event.group, []).append(event)
            elif type(event) is runs.GroupEnqueued:
                items[event.run] = []
        withdrawn: list[runs.RunId] = []
        item_events: dict[runs.RunId | None, Sequence[Event]] = {}
        has_declared_schedules = False
        for event in events:
            match event:
                case runs.RunEnqueued(run, group=None):
                    caller = EXTERNAL if record.cause == causes.EXTERNAL else ADMINISTRATOR
                    item_events[run] = self._trigger(event, items.get(run), due, caller)
                case runs.RunEnqueued(group=group) if group in item_events:
                    self._apply(item_events.pop(group), admits=False)
                case runs.RunDue(run):
                    if isinstance(started := decide_start(state, commands.StartRun(run, internal=True)), Decision):
                        self._apply(started.events, admits=False)
                case runs.RunDeleted(run) | runs.RunStopping(run) | runs.RunFailed(run):
                    withdrawn.append(run)
                case runs.RunAdmitted() if event is events[-1]:  # a leader has observed a dependency, or caught up
                    self._admit_waiting()
                case cluster_events.DependencyChanged():
                    self._apply((event,))
                    self._admit_waiting()
                case QueuePaused() | QueueResumed() | QueueLimitChanged() | PoolPaused() | PoolResumed():
                    self._apply((event,))
                case ForeignJobsChanged(clusters, held):
                    self._apply((ForeignJobsChanged(clusters, tuple(e for e in held if e.definition in state.queues)),))
                case cluster_events.DefinitionDeclared() | cluster_events.DefinitionRemoved():
                    self._declare(event)
                case ScheduleAdded() | ScheduleRemoved() | SchedulePaused() | ScheduleResumed():
                    has_declared_schedules |= self._change_schedule(event)
                case ScheduleFired(schedule) | ScheduleSkipped(schedule):
                    self._fire_as_recorded(schedule)
                case ScheduleMadeUp(schedule, _, run):
                    if schedule in state.schedules.by_id and (run in state.queued or run in state.active):
                        self._apply((event,))
                case MakeUpGivenUp(schedule, instant) if schedule in state.schedules.by_id:
                    if state.schedules.by_id[schedule].missed_at == instant:
                        self._apply((event,))
                case cluster_events.ClusterFounded(cluster):
                    self._apply(recover(state, cluster, "simulated", NodeId(1)))
                    self._admit_waiting()
                case cluster_events.ClockReset():
                    self._reset_clock(event)
        if state.changed_queues:
            self._apply(())  # only now, since the runs of a batch may replace each other
        while withdrawn:
            command = commands.EndRuns(tuple(withdrawn), delete=type(events[0]) is runs.RunDeleted, keep_slots=False)
            decision = decide_ending(state, command, self._limits, self.is_spared)
            self._apply(decision.events)
            assert isinstance(decision.result, commands.RunsEnded)
            withdrawn = list(decision.result.rest)
        if has_declared_schedules:
            self._declare_cron_job_schedules(events)

    def _trigger(
        self, event: runs.RunEnqueued, items: list[runs.RunEnqueued] | None, due: set[runs.RunId], caller: Rights
    ) -> Sequence[Event]:
        """Enqueue a run. Returns the events of its recorded items, which must follow the other runs of its batch."""
        wall_ms = self.state.at
        for each in (event, *(items or ())):  # the leader's clock may have been behind the log's time
            if each.overrides.not_before is not None and each.run not in due:
                wall_ms = min(wall_ms, each.overrides.not_before - 1)
        request = commands.RunRequest(
            event.run,
            event.job,
            event.overrides,
            event.path,
            scheduled_at=event.scheduled_at,
            declared=event.declared,
            items=tuple(commands.ItemRequest(each.job, each.overrides) for each in items or ()),
            is_repaired=items == [],
            owner=event.owner if event.overrides.concurrency_key else "",
        )
        trigger = commands.Trigger((request,), **caller.as_fields())
        replaces = event.retry_of is None and event.scheduled_at is None
        decision = decide_trigger(
            self.state, trigger, self._limits, False, wall_ms, author=Author.INTERNAL, replaces=replaces
        )
        if not isinstance(decision, Decision):
            self.meter.count_refusal(event.job)
            self.refusals.setdefault(self.meter.name_of(event.job), decision.detail)
            return ()
        end = decision.events.index(runs.GroupEnqueued(event.run, len(items))) if items else len(decision.events)
        self._apply(decision.events[:end], admits=False)
        return decision.events[end:]

    def _reset_clock(self, event: cluster_events.ClockReset) -> None:
        self._apply((event,))
        self._timers.clear()
        for number, (at, ticket, run) in enumerate(self._ends_by_time):
            held_ms = self._holders[run].facts.held_ms if run in self._holders else 0
            self._ends_by_time[number] = min(at, event.to_ms + held_ms), ticket, run
        heapq.heapify(self._ends_by_time)

    # Definitions and schedules --------------------------------------------------------------------------------------

    def _configure(self) -> None:
        state, given = self.state, self._configuration
        self.configured_in = state.index
        definitions = {
            name: commands.DeclaredDefinition(source=each.source, definition=_without_notify(each.definition))
            for name, each in given.definitions.items()
        }
        names = {name for each in definitions.values() for name in each.definition.depends_on}
        watched_from = self._recording.watched_from
        self.assumed_ready = sorted(name for name in names if watched_from.get(name, _NEVER) > state.index)
        self._apply([cluster_events.DependencyChanged(name, True) for name in self.assumed_ready])
        command = msgspec.structs.replace(given, definitions=definitions, only_first=False)
        events = decide_configuration(state, command, self._timetables, state.at).events
        self._apply(list(with_recorded_keys(events, given.schedules, self._recording.configured_plans)))

    def _declare(self, event: cluster_events.DefinitionDeclared | cluster_events.DefinitionRemoved) -> None:
        """Follow the CronJobs. The given configuration replaces every recorded one, and wins over a CronJob."""
        state = self.state
        self.meter.defined.add(event.name)
        if not self.configured_in:
            self._configure()
        source = state.versions[state.current[event.name]].source if event.name in state.current else None
        if isinstance(event, cluster_events.DefinitionRemoved):
            if source is Source.ANNOTATION:
                self._apply((event,))
        elif Source.CONFIGURATION not in (source, event.source):
            definition = _without_notify(event.definition)
            self._apply((cluster_events.DefinitionDeclared(state.next_version, event.name, event.source, definition),))

    def _change_schedule(self, event: ScheduleAdded | ScheduleRemoved | SchedulePaused | ScheduleResumed) -> bool:
        """Apply a change that a caller made to a schedule.

        If the change may come from a CronJob instead, this does nothing and returns True.
        """
        state, decision = self.state, None
        if isinstance(event, ScheduleAdded):
            if event.source is not Source.API:
                self._declared_plans[event.schedule] = event.plan
                return event.source is Source.ANNOTATION
            former = state.schedules.by_id[event.schedule] if event.replaces else None
            skipped = () if former is None else tuple(skip_before_change(state, former, self._timetables, state.at))
            self._apply((*skipped, msgspec.structs.replace(event, unfinished=())))
        elif isinstance(event, ScheduleRemoved):
            if event.schedule in self._declared_plans:
                return True
            removal = commands.RemoveSchedule(job=event.job, schedule=event.schedule, internal=True)
            decision = decide_remove_schedule(state, removal, self._timetables, state.at)
        else:
            schedule, paused = self._counterpart(event.job, event.schedule), isinstance(event, SchedulePaused)
            command = commands.PauseSchedule(job=event.job, schedule=schedule, paused=paused, internal=True)
            decision = decide_pause(state, command, self._timetables, state.at)
        if isinstance(decision, Decision):
            self._apply(decision.events)
        return False

    def _counterpart(self, job: str, schedule: ScheduleId) -> ScheduleId:
        """The simulated schedule for a recorded one. Declared ids change with the plan, so it is found by timing."""
        plan = self._declared_plans.get(schedule)
        if plan is None or self.state.schedules.find_in_force(job, schedule) is not None:
            return schedule
        declared = (each for each in self.state.schedules.in_force(job) if each.source is not Source.API)
        alike = [each for each in declared if each.plan.recurrence == plan.recurrence]
        with_same_bounds = [each for each in alike if each.plan.timing == plan.timing]
        return next((each.schedule for each in with_same_bounds or alike), schedule)

    def _declare_cron_job_schedules(self, events: Sequence[Event]) -> None:
        state, plans = self.state, dict[str, list[Plan]]()
        for each in state.schedules.all_in_force():
            if each.source is Source.ANNOTATION:
                plans.setdefault(each.job, []).append(each.plan)
        for event in events:
            if isinstance(event, ScheduleAdded) and event.source is Source.ANNOTATION:
                plans.setdefault(event.job, []).append(event.plan)
            elif isinstance(event, ScheduleRemoved) and (plan := self._declared_plans.get(event.schedule)):
                known = state.schedules.by_id.get(event.schedule)
                if plan in plans.get(event.job, ()) and (known is None or known.source is Source.ANNOTATION):
                    plans[event.job].remove(plan)
        self._apply(decide_declared(state, Source.ANNOTATION, plans, self._timetables, state.at))


def _without_notify(definition: Definition) -> Definition:
    """Nothing delivers notifications here, so they would pile up. The runs that they started are inputs."""
    return msgspec.structs.replace(definition, notify=())
