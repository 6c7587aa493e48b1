"""Finds the jobs with a run that cannot start until somebody removes an obstacle. Only the leader observes these.

    09:00  the run's Secret is missing   no entry, since a deployment may be about to create it
    09:01  it is still missing           the fault `RunBlocked`, with Kubernetes' message
    09:05  it is still missing           webhooks get the fault, with only the kind of obstacle

The run keeps waiting, and starts by itself once the obstacle is gone.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.machine.stepping import StepBudget, Steps
from slimjobs.core.ports import ObstacleKind
from slimjobs.core.redaction import redacted
from slimjobs.core.supervisor.obstacle_times import BlockedRun
from slimjobs.core.supervisor.supervisor import Supervisor
from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.runs import parse_run_id, run_id_text
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.state import State

FAULT_AFTER_MS: Final = 60_000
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
}


class BlockedRuns:
    """Compares the times of the obstacles with the clock."""

    def __init__(self, supervisor: Supervisor) -> None:
        self._supervisor = supervisor

    def entries(self, state: State, now_ms: int) -> Iterator[AttentionEntry]:
        """One fault for each job. `for_viewer` completes it."""
        for blocked in self._longest_of_each_job(state, now_ms):
            if self._is_fault(blocked, now_ms):
                observed = self._supervisor.cache.get(blocked.run).job
                yield replace(_entry(blocked), orchestrator_message=observed.detail if observed else "")

    def for_alerts(self, state: State, now_ms: int) -> Iterator[AttentionEntry]:
        """An entry that is too young to be sent is a notice. That keeps a reported fault open, but begins none.

        An alert names no run to cancel, since that run may have started by the time somebody reads it.
        """
        for blocked in self._longest_of_each_job(state, now_ms):
            if self._is_fault(blocked, now_ms) and now_ms - blocked.since >= ALERT_AFTER_MS:
                yield replace(_entry(blocked), remedy="slimjobs status")
            else:
                yield replace(_entry(blocked), severity=AttentionSeverity.NOTICE)

    def _longest_of_each_job(self, state: State, now_ms: int) -> list[BlockedRun]:
        runs = [each for each in self._supervisor.obstacles.blocked(now_ms) if each.run in state.active]
        runs.sort(key=lambda each: (not self._is_fault(each, now_ms), each.since, state.active[each.run].admission))
        by_job: dict[str, BlockedRun] = {}
        for blocked in runs:
            by_job.setdefault(blocked.job, blocked)
        return list(by_job.values())

    def _is_fault(self, blocked: BlockedRun, now_ms: int) -> bool:
        """While the watch is down, the run may have started unnoticed. The watch is then a problem of its own."""
        lasted_ms = (blocked.obstacle.confirmed_at_ms or now_ms) - blocked.since
        return lasted_ms >= FAULT_AFTER_MS and not self._supervisor.cache.watch_error


def for_viewer(state: State, entry: AttentionEntry, viewer: Rights, budget: StepBudget) -> Steps[AttentionEntry]:
    """A finding with the message and the remedy that this caller may see. Other kinds stay as they are."""
    if entry.kind != AttentionKind.RUN_BLOCKED:
        return entry
    message = entry.orchestrator_message
    if message and redacted(message, viewer) == message:
        entry = replace(entry, text=f"{entry.text}: {' '.join(message.split()).rstrip('.')}")
    entry = replace(entry, orchestrator_message="")
    return (yield from _with_remedy(state, entry, viewer, budget))


def _with_remedy(state: State, entry: AttentionEntry, viewer: Rights, budget: StepBudget) -> Steps[AttentionEntry]:
    from slimjobs.core.machine.attention.outdated_runs import renewal_advice  # most nodes never need it

    run = parse_run_id(entry.subject)
    if run is None or run not in state.active or not viewer.has_role:
        return entry
    advice = yield from renewal_advice(state, state.active[run], viewer, budget)
    return replace(entry, remedy=advice or entry.remedy)


def _entry(blocked: BlockedRun) -> AttentionEntry:
    run = run_id_text(blocked.run)
    return AttentionEntry(
        AttentionKind.RUN_BLOCKED,
        AttentionSeverity.FAULT,
        f"unable to start since {utc_offset_seconds(blocked.since)}, because {_WORDS[blocked.obstacle.kind]}",
        f"slimjobs show {blocked.job}/{run}",
        job=blocked.job,
        subject=run,
        at=blocked.since,
    )
