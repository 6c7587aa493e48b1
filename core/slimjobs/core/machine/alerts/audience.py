"""Decides which webhooks get a fault. A webhook with patterns is a viewer with the role `read` for those jobs.

    the fault                                     `Faults: true`    `Faults: [billing-*]`
    `billing-export` has failed                   gets it           gets it
    `data-import` has failed                      gets it
    a pool with `billing-export` is paused        gets it           gets it
    a node's disk is full                         gets it

Lists, counts and the times of messages all follow from this one decision. `team_view` adapts the texts.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from slimjobs.core.attention import AttentionKind
from slimjobs.core.machine.alerts.problems import alert_subject
from slimjobs.core.machine.alerts.sightings import AnyFault, Sighting, fault_key, is_under_default
from slimjobs.core.machine.attention.undefined_names import RESTRICTIONS_OF_QUEUE, waits_for_restricted_default
from slimjobs.core.machine.inputs import WebhooksLoaded
from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.core.machine.stepping import StepBudget, Steps
from slimjobs.eventlog.events.faults import ReportedFault
from slimjobs.eventlog.events.roles import ADMINISTRATOR, Grant, Rights, Role
from slimjobs.projections.state import DEFAULT_DEFINITION, State
lazy from slimjobs.core.machine.alerts.loops import RelayFaults


class Subscriber(NamedTuple):
    """A webhook with `Faults`."""

    name: str
    viewer: Rights
    output_lines: int
    job: str
    """The job that receives its messages. Empty for a webhook with a URL."""


class Audience:
    """The webhooks of one comparison. `leader` is the name of this node."""

    def __init__(self, state: State, loaded: WebhooksLoaded, leader: str) -> None:
        self._state = state
        self._leader = leader
        self._known = state.faults.webhooks
        self._relay_faults = () if loaded.jobs.keys().isdisjoint(loaded.faults) else RelayFaults(state, loaded)
        self._pools: dict[str, set[str]] = {}
        self._waiting_for_default: set[str] = set()
        self._tuples: dict[tuple[str, ...], tuple[str, ...]] = {}
        self.subscribers = {
            name: Subscriber(name, _viewer(loaded.fault_patterns.get(name)), lines, loaded.jobs.get(name, ""))
            for name, lines in sorted(loaded.faults.items())
        }
        self.visits_per_fault = 1 + sum(map(self._count_patterns, self.subscribers.values())) // 2
        """What a call of `of` costs (see `stepping`)."""

    @staticmethod
    def _count_patterns(subscriber: Subscriber) -> int:
        grant = subscriber.viewer.grant
        return 1 if grant is None else len(grant.jobs)

    def prepare(self, budget: StepBudget) -> Steps[None]:
        """Does in steps what would make the first call of `of` for a pause long."""
        for subscriber in self.subscribers.values():
            if (yield from waits_for_restricted_default(self._state, subscriber.viewer, budget)):
                self._waiting_for_default.add(subscriber.name)
            if self._state.pools.pauses and not subscriber.viewer.is_admin:
                self._pools_of(subscriber)
                yield from budget.spend(len(self._state.queues) * self._count_patterns(subscriber))

    def of(self, fault: AnyFault) -> tuple[str, ...]:
        """The names of the webhooks that get this fault or notice."""
        return self.shared(name for name, each in self.subscribers.items() if self.gets(each, fault))

    def shared(self, names: Iterable[str]) -> tuple[str, ...]:
        """Thousands of faults have the same webhooks, so they use one tuple."""
        names = tuple(names)
        return self._tuples.setdefault(names, names)

    def is_new(self, name: str) -> bool:
        return name not in self._known

    def awaiting_end(self, row: ReportedFault | None, to: tuple[str, ...]) -> tuple[str, ...]:
        """The webhooks for which this fault is open. If the row does not say, those that get it (`to`) are meant."""
        if row is None or (row.heard_by is None and row.ended_at is not None):
            return ()
        names = to if row.heard_by is None else row.heard_by
        return self.shared(name for name in names if name in self.subscribers and not self.is_new(name))

    def gets(self, subscriber: Subscriber, fault: AnyFault) -> bool:
        viewer = subscriber.viewer
        if fault.kind == AttentionKind.PROBLEM and self._is_about_webhook(fault, subscriber.name):
            return False
        if subscriber.job and fault in self._relay_faults:
            return False
        if is_under_default(fault):
            return viewer.covers(fault.job) and not viewer.covers(DEFAULT_DEFINITION)
        if isinstance(fault, Sighting) and fault.is_for is not None:
            return fault.is_for(viewer)
        if isinstance(fault, ReportedFault) and fault.kind == AttentionKind.WORK_HELD_UP:
            return subscriber.name in (fault.heard_by or ()) and viewer.covers(fault.job)
        if fault.job == DEFAULT_DEFINITION and fault.kind in RESTRICTIONS_OF_QUEUE:
            if viewer.covers(fault.job) or subscriber.name in self._waiting_for_default:
                return True
        elif fault.job or viewer.is_admin:
            return viewer.covers(fault.job)
        if fault.kind == AttentionKind.POOL_PAUSED and fault.key.partition("/")[2] in self._pools_of(subscriber):
            return True
        return isinstance(fault, ReportedFault) and subscriber.name in (fault.heard_by or ())

    def _is_about_webhook(self, fault: AnyFault, webhook: str) -> bool:
        """Whether the fault is that this webhook does not work. Its own messages leave that out.

        A setup problem that only followers have is still sent, since it would stop the alerts after a failover.
        """
        if fault.key == fault_key(AttentionKind.PROBLEM, "", alert_subject(ProblemKind.WEBHOOK_SETUP, webhook)):
            nodes = fault.nodes if isinstance(fault, ReportedFault) else fault.describe().nodes
            return self._leader in nodes
        return fault.key == fault_key(AttentionKind.PROBLEM, "", alert_subject(ProblemKind.WEBHOOK_DELIVERY, webhook))

    def _pools_of(self, subscriber: Subscriber) -> set[str]:
        if subscriber.name not in self._pools:
            state = self._state
            queues = (each for each in state.queues.values() if each.name in state.current or each.has_unfinished_runs)
            own = [each for each in queues if subscriber.viewer.covers(each.name)]
            if subscriber.name in self._waiting_for_default:
                own.append(state.queues[DEFAULT_DEFINITION])
            self._pools[subscriber.name] = {pool for queue in own for pool in queue.pools}
        return self._pools[subscriber.name]


def _viewer(patterns: tuple[str, ...] | None) -> Rights:
    return ADMINISTRATOR if patterns is None else reader_of(*patterns)


def reader_of(*patterns: str) -> Rights:
    return Rights(is_admin=False, grant=Grant(Role.READ, "", patterns))
