"""Finds the jobs with a run that cannot start until somebody removes an obstacle. Only the leader observes these.

    09:00  the run's Secret is missing   no entry, since a deployment may be about to create it
    09:01  it is still missing           the fault `RunBlocked`, with Kubernetes' message
    09:05  it is still missing           webhooks get the fault, with only the kind of obstacle

The run keeps waiting, and starts by itself once the obstacle is gone. An obstacle that often passes gets more time.

A wait for a machine or a quota counts only if the job's needs have changed since the run was accepted. The run may then
never fit, and keep the corrected job from its slot. That is a notice at once, and later a fault.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.machine.stepping import StepBudget, Steps
from slimjobs.core.ports import ObstacleKind
from slimjobs.core.redaction import redacted
from slimjobs.core.supervisor.obstacle_times import BlockedRun, may_be_strangers_doing
from slimjobs.core.supervisor.supervisor import Supervisor
from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.runs import parse_run_id, run_id_text
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.state import State
lazy from slimjobs.core.machine.attention import corrections
lazy from slimjobs.core.machine.attention.outdated_runs import renewal_advice

FAULT_AFTER_MS: Final = 60_000
PASSING_FAULT_AFTER_MS: Final = 600_000
NO_ROOM_FAULT_AFTER_MS: Final = 900_000
ALERT_AFTER_MS: Final = 300_000

_WORDS: Final = {
    ObstacleKind.SECRET: "a Secret or one of its keys is missing",
    ObstacleKind.CONFIG_MAP: "a ConfigMap or one of its keys is missing",
    ObstacleKind.SERVICE_ACCOUNT: "its service account is missing",
    ObstacleKind.POD_SECURITY: "Pod Security refuses its pod",
    ObstacleKind.POLICY: "an admission policy refuses its pod",
    ObstacleKind.LIMIT_RANGE: "a LimitRange refuses its pod",
    ObstacleKind.MISSING_RESOURCES: "a quota demands Resources that it lacks",
    ObstacleKind.SIDECAR: "a sidecar keeps crashing",
    ObstacleKind.REFUSED: "its pod is refused",
    ObstacleKind.SETUP: "a container or volume cannot be set up",
    ObstacleKind.PRIORITY_CLASS: "its PriorityClass is missing",
    ObstacleKind.RUNTIME_CLASS: "its RuntimeClass is missing",
    ObstacleKind.CLAIM: "a claim that it refers to is missing",
    ObstacleKind.HOST_PATH: "a host path is missing or has another type",
    ObstacleKind.ROOT_USER: "runAsNonRoot forbids its user",
    ObstacleKind.QUOTA: "it needs more than the whole quota",
    ObstacleKind.SECURITY_CONSTRAINT: "no security context constraint allows its pod",
    ObstacleKind.ATTACHMENT: "a volume is not attached or mounted",
    ObstacleKind.SANDBOX: "its pod gets no sandbox",
    ObstacleKind.WEBHOOK: "an admission webhook or the API server does not respond",
    ObstacleKind.NO_ROOM: "no machine or quota has room for its old requests or placement",
}


class BlockedRuns:
    """Compares the times of the obstacles with the clock."""

    def __init__(self, supervisor: Supervisor) -> None:
        self._supervisor = supervisor

    def entries(self, state: State, now_ms: int) -> Iterator[AttentionEntry]:
        """One entry for each job. `for_viewer` completes it."""
        for blocked in self._longest_of_each_job(state, now_ms):
            is_fault = self._is_fault(blocked, now_ms)
            if is_fault or blocked.obstacle.kind is ObstacleKind.NO_ROOM:
                observed = self._supervisor.cache.get(blocked.run).job
                yield replace(_entry(blocked, is_fault), orchestrator_message=observed.detail if observed else "")

    def for_alerts(self, state: State, now_ms: int) -> Iterator[AttentionEntry]:
        """An entry that is too young to be sent is a notice. That keeps a reported fault open, but begins none.

        An alert names no run to cancel, since that run may have started by the time somebody reads it.
        """
        for blocked in self._longest_of_each_job(state, now_ms):
            is_due = self._is_fault(blocked, now_ms) and now_ms - blocked.since >= ALERT_AFTER_MS
            yield replace(_entry(blocked, is_due), remedy="slimjobs status")

    def _longest_of_each_job(self, state: State, now_ms: int) -> list[BlockedRun]:
        runs = [each for each in self._supervisor.obstacles.blocked(now_ms) if each.run in state.active]
        runs += self._outdated_without_room(state)
        runs.sort(key=lambda each: (not self._is_fault(each, now_ms), each.since, state.active[each.run].admission))
        by_job: dict[str, BlockedRun] = {}
        for blocked in runs:
            by_job.setdefault(blocked.job, blocked)
        return list(by_job.values())

    def _outdated_without_room(self, state: State) -> Iterator[BlockedRun]:
        @cache
        def has_old_needs(job: str, definition: int) -> bool:
            return corrections.has_changed(state, job, definition, corrections.needs)

        for run in state.active.values():
            observed = None if run.attempt or run.stop else self._supervisor.cache.get(run.run).job
            obstacle = None if observed is None else observed.obstacle
            if obstacle is None or obstacle.kind is not ObstacleKind.NO_ROOM:
                continue
            if has_old_needs(run.job, run.definition) and not may_be_strangers_doing(state, run, obstacle.kind):
                names = run.job, state.versions[run.definition].name
                changed_at = max(self._supervisor.declared_at.get(name, 0) for name in names)
                yield BlockedRun(run.run, run.job, obstacle, max(run.admitted_at, changed_at), run.admitted_at, None)

    def _is_fault(self, blocked: BlockedRun, now_ms: int) -> bool:
        """While the watch is down, the run may have started unnoticed. The watch is then a problem of its own."""
        lasted_ms = (blocked.obstacle.confirmed_at_ms or now_ms) - blocked.since
        return lasted_ms >= _fault_after_ms(blocked.obstacle.kind) and not self._supervisor.cache.watch_error


def _fault_after_ms(kind: ObstacleKind) -> int:
    if kind is ObstacleKind.NO_ROOM:
        return NO_ROOM_FAULT_AFTER_MS
    return PASSING_FAULT_AFTER_MS if kind.often_passes else FAULT_AFTER_MS


def for_viewer(state: State, entry: AttentionEntry, viewer: Rights, budget: StepBudget) -> Steps[AttentionEntry]:
    """An entry with the message and the remedy that this caller may see. Other kinds stay as they are."""
    if entry.kind not in (AttentionKind.RUN_BLOCKED, AttentionKind.IMAGE_NOT_PULLED):
        return entry
    message = entry.orchestrator_message
    if message and redacted(message, viewer) == message:
        entry = replace(entry, text=f"{entry.text}: {' '.join(message.split()).rstrip('.')}")
    entry = replace(entry, orchestrator_message="")
    return (yield from _with_remedy(state, entry, viewer, budget))


def _with_remedy(state: State, entry: AttentionEntry, viewer: Rights, budget: StepBudget) -> Steps[AttentionEntry]:
    run = parse_run_id(entry.subject)
    if run is None or run not in state.active or not viewer.has_role:
        return entry
    advice = yield from renewal_advice(state, state.active[run], viewer, budget)
    return replace(entry, remedy=advice or entry.remedy)


def _entry(blocked: BlockedRun, is_fault: bool) -> AttentionEntry:
    run = run_id_text(blocked.run)
    return AttentionEntry(
        AttentionKind.RUN_BLOCKED,
        AttentionSeverity.FAULT if is_fault else AttentionSeverity.NOTICE,
        f"unable to start since {utc_offset_seconds(blocked.since)}, because {_WORDS[blocked.obstacle.kind]}",
        f"slimjobs show {blocked.job}/{run}",
        job=blocked.job,
        subject=run,
        at=blocked.since,
    )
