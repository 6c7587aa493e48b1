"""Decides when the leader looks for faults, and records what has changed.

A *condition* is a fault that often passes by itself, or that only one node knows. It is reported once it has lasted a
minute, and its end once it has been gone for a minute. Only the leader measures these times, so they restart after an
election.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import chain
from typing import TYPE_CHECKING, Final

from slimjobs.core.attention import AttentionKind
from slimjobs.core.machine.attention.findings import Findings
from slimjobs.core.machine.attention.holdups import HoldupTracker
from slimjobs.core.machine.attention.pace import HOUR_MS
from slimjobs.core.machine.inputs import Now, WebhooksLoaded
from slimjobs.core.machine.journal import Journal
from slimjobs.core.machine.problems.known import KnownProblems
from slimjobs.core.machine.requests.queries import Holdups
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.eventlog.events import causes
from slimjobs.eventlog.events.faults import FAULTS_LEVEL, FaultEvent, FaultsChanged, ReportedFault

if TYPE_CHECKING:
    from slimjobs.core.machine.alerts.sightings import Sighting

LOOK_MS: Final = 10_000
IDLE_LOOK_MS: Final = 900_000
"""The interval between full comparisons while nothing changes and nothing is due, since each reads all work.

Only late work and notices can appear in such a period. In virtual time, the leader does not wake up in between.
"""

MESSAGE_INTERVAL_MS: Final = 60_000
CONDITION_MS: Final = 60_000
RETURNED_CONDITION_MS: Final = 3_600_000
"""How long a condition of the service must be gone if it has returned within an hour of its last end."""

_FROM_THE_LOG: Final = frozenset(
    {
        AttentionKind.RUN_FAILED,
        AttentionKind.SCHEDULE_SKIPPED,
        AttentionKind.JOB_OVERDUE,
        AttentionKind.WORK_LATE,
        AttentionKind.QUEUE_PAUSED,
        AttentionKind.QUEUE_LIMITED,
        AttentionKind.POOL_PAUSED,
    }
)
"""The kinds of fault that follow from the log. All other kinds are conditions."""


class FaultReporter:
    """Looks for faults at intervals, and records the changes. Its fields hold ms of the monotonic clock."""

    def __init__(
        self,
        journal: Journal,
        problems: KnownProblems,
        findings: Findings,
        holdups: HoldupTracker,
        settings: MachineSettings,
    ) -> None:
        self._journal = journal
        self._problems = problems
        self._findings = findings
        self._holdups = holdups
        self._settings = settings
        self._elected_ms = self._next_ms = 0
        self._compared: tuple[object, ...] = ()
        self._compare_ms = 0
        """When to compare all faults again, even if the inputs in `_compared` stay the same."""
        self._present_since: dict[str, int] = {}
        self._absent_since: dict[str, int] = {}
        self._timers_started: dict[str, int] = {}
        """See `steps.Timer`. Only this field holds Unix ms."""

    def on_elected(self, now: Now) -> None:
        self._elected_ms = _monotonic_ms(now)
        self._next_ms = self._compare_ms = self._elected_ms + LOOK_MS
        self._present_since, self._absent_since, self._timers_started, self._compared = {}, {}, {}, ()

    @property
    def _webhooks(self) -> WebhooksLoaded | None:
        """This node's webhooks. None unless one has `Faults` and the event level allows such messages."""
        loaded = self._problems.webhooks
        return loaded if loaded is not None and loaded.faults and self._journal.state.level >= FAULTS_LEVEL else None

    def next_wake_ns(self, now: Now) -> int | None:
        """When `run` is next due; None if no faults are sent.

        The time is never in the past, since a leader that may not write does not call `run`.
        """
        return None if self._webhooks is None else max(self._next_ms, _monotonic_ms(now) + 10) * 1_000_000

    def run(self, schedule_due_ms: int | None, now: Now) -> None:
        """Look for faults if that is due. `schedule_due_ms`: when the next schedule is due (Unix ms)."""
        self._switch(now)
        if (loaded := self._webhooks) is None:
            return
        now_ms = _monotonic_ms(now)
        if self._compared[:2] != (self._journal.state.index, loaded):
            self._next_ms = min(self._next_ms, now_ms + LOOK_MS)
        if now_ms < self._next_ms:
            return
        # After an outage, the message waits until all skipped times are recorded.
        is_behind = schedule_due_ms is not None and schedule_due_ms <= now.wall_ms
        if not is_behind or now_ms - self._elected_ms >= CONDITION_MS:
            self._look(loaded, now)
        self._next_ms = max(now_ms + LOOK_MS, 0 if self._settings.wakes_when_idle else self._compare_ms)

    def _switch(self, now: Now) -> None:
        """Record that the first webhook with `Faults` was added, or that the last was removed.

        The state counts failures only from the first record on. The second makes it forget all reported faults.
        """
        reported, loaded = self._journal.state.faults, self._problems.webhooks
        if loaded is None or bool(loaded.faults) == bool(reported.webhooks) or self._journal.state.level < FAULTS_LEVEL:
            return
        counted = tuple(job for job, each in reported.failures.items() if each.unreported)
        event = FaultsChanged(tuple(sorted(loaded.faults)), forgotten=tuple(reported.by_key), counted=counted)
        self._journal.record((event,), causes.NOTIFICATIONS, now.wall_ms)

    def _look(self, loaded: WebhooksLoaded, now: Now) -> None:
        """Time the conditions. If a message may be due, compare all faults and record what has changed."""
        from slimjobs.core.machine.alerts import sightings  # most nodes never need it

        state, wall_ms, now_ms = self._journal.state, now.wall_ms, _monotonic_ms(now)
        finder = sightings.SightingFinder(state, wall_ms, self._settings.kept_since(wall_ms))
        findings = self._findings.for_alerts(now)
        entries = (*findings, *finder.conditions())
        conditions = self._time_conditions(map(sightings.sighting_of, entries), now)
        inputs = state.index, loaded, entries
        awaits_end = not all(self._may_end(state.faults.by_key[key], now) for key in self._absent_since)
        if inputs == self._compared and now_ms < self._compare_ms and not awaits_end:
            return
        self._compared, self._compare_ms = inputs, now_ms
        if abs(wall_ms - state.faults.written_at) < MESSAGE_INTERVAL_MS:
            return
        holdups = self._holdups.holdups(wall_ms) or Holdups()
        present = chain(conditions, finder.find(holdups, findings, loaded.earlier_failures))
        quiet_ms = self._compare(present, loaded, now)
        if not awaits_end and self._may_end(None, now):
            # Work may be overdue by an hour when the hour after an outage ends, so it cannot wait for a later look.
            catch_up_ms = (ended + HOUR_MS - wall_ms for _, ended in holdups.outages)
            self._compare_ms += min([quiet_ms, *(each for each in catch_up_ms if each > 0)])

    def _compare(self, present: Iterable[Sighting], loaded: WebhooksLoaded, now: Now) -> int:
        """Record what has changed. Returns for how long time alone will change nothing."""
        from slimjobs.core.machine.alerts import changes, messages, outcomes, records, steps

        state, wall_ms = self._journal.state, now.wall_ms
        ends = outcomes.Outcomes(state, self._settings.kept_since(wall_ms))
        comparison = steps.Comparison(state, wall_ms, ends, lambda row: self._may_end(row, now), self._timers_started)
        found = changes.compare(comparison, present)
        self._timers_started = found.timers
        names = tuple(sorted(loaded.faults))
        needs_summary = any(messages.awaits_summary(state, name) for name in names)
        events: list[FaultEvent]
        if changes.message_at(comparison, found) <= wall_ms or needs_summary or names != state.faults.webhooks:
            writer = messages.MessageWriter(state, ends, self._settings)
            events = list(writer.messages(found, loaded.faults, wall_ms))
            events.append(records.event_with_message(comparison, found, names))
        elif (event := records.event_without_message(comparison, found)) is not None:
            events = [event]
        else:
            return int(min(changes.next_change_at(comparison, found) - wall_ms, IDLE_LOOK_MS))
        # The message may be about a full disk, so it may use the space that is reserved for existing runs.
        self._journal.record(events, causes.NOTIFICATIONS, wall_ms)
        return 0

    def _time_conditions(self, found: Iterable[Sighting], now: Now) -> list[Sighting]:
        """Returns these conditions with their due times. Also notes which of the reported ones are gone."""
        now_ms, present = _monotonic_ms(now), {each.key: each for each in found}
        faults = {key for key, each in present.items() if each.describe().is_fault}
        self._present_since = {key: self._present_since.get(key, now_ms) for key in faults}
        rows = self._journal.state.faults.by_key.values()
        gone = (each for each in rows if each.ended_at is None and each.kind not in _FROM_THE_LOG)
        self._absent_since = {
            each.key: self._absent_since.get(each.key, now_ms)
            for each in gone
            if each.key not in present and self._findings.has_heard_from(each.nodes, now)
        }
        due_at = {key: now.wall_ms + since + CONDITION_MS - now_ms for key, since in self._present_since.items()}
        return [each._replace(due_at=due_at.get(key)) for key, each in present.items()]

    def _may_end(self, fault: ReportedFault | None, now: Now) -> bool:
        """Whether a fault that is gone may be reported as ended.

        A new leader ends none in its first minute, since it has yet to hear from members and the orchestrator.
        """
        now_ms = _monotonic_ms(now)
        if fault is None or fault.kind in _FROM_THE_LOG:
            return now_ms - self._elected_ms >= CONDITION_MS
        length_ms = RETURNED_CONDITION_MS if fault.has_returned else CONDITION_MS
        return now_ms - self._absent_since.get(fault.key, now_ms) >= length_ms


def _monotonic_ms(now: Now) -> int:
    return now.monotonic_ns // 1_000_000
