"""Times the obstacles of runs on the leader, also across runs that each end before anybody is told.

Take a job whose Secret is missing, and whose schedule replaces its run every minute:

    09:00:01  run A has the obstacle     it counts from now
    09:01:00  A ends without a start     A leaves that time to its job
    09:01:02  run B has the obstacle     it counts from 09:00:01

A run that starts discards that time. So runs that each wait briefly for a Secret of their own never add up.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from slimjobs.core.attention import AttentionKind
from slimjobs.core.decide.overrides.external import external_pod_inputs
from slimjobs.core.decide.overrides.references import reference_of
from slimjobs.core.ports import ObservedJob, Obstacle, ObstacleKind, Phase
from slimjobs.eventlog.events.roles import EXTERNAL_OWNER
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import Author
from slimjobs.projections.state import Run, State

MAX_GAP_MS: Final = 60_000
"""An obstacle that returns within this time has not been removed. A pod may take 30 s to give way to the next."""

_RESOURCES_MAY_CAUSE: Final = (
    ObstacleKind.LIMIT_RANGE,
    ObstacleKind.MISSING_RESOURCES,
    ObstacleKind.QUOTA,
    ObstacleKind.NO_ROOM,
    ObstacleKind.SANDBOX,  # it fails with too little memory
)
_ANY_INPUT_MAY_CAUSE: Final = ObstacleKind.POLICY, ObstacleKind.REFUSED, ObstacleKind.SETUP


class BlockedRun(NamedTuple):
    """Times are Unix ms."""

    run: RunId
    job: str
    obstacle: Obstacle
    since: int
    """It includes the time that earlier runs have left to the job."""
    own_since: int
    gone_at: int | None
    """When the obstacle has gone, or will count as gone. None while it lasts until further notice."""

    def is_recent(self, now_ms: int) -> bool:
        return self.gone_at is None or now_ms - self.gone_at <= MAX_GAP_MS

    def leads_to(self, obstacle: Obstacle, now_ms: int) -> bool:
        """Whether its time counts for this later obstacle. A wait for a disk must not make a brief error a fault."""
        return self.is_recent(now_ms) and (obstacle.kind.often_passes or not self.obstacle.kind.often_passes)


class ObstacleTimes:
    """What one leader has seen. It has an entry only for a run or job that has met an obstacle."""

    def __init__(self) -> None:
        self._watching_since: int | None = None
        self._by_run: dict[RunId, BlockedRun] = {}
        self._ended_by_job: dict[str, BlockedRun] = {}
        """The job's last run that ended while it was blocked, unless a run has started since."""

    def track(self, state: State, run: RunId, observed: ObservedJob | None, now_ms: int) -> None:
        """Call this after each change of a run or its object."""
        if self._watching_since is None:
            self._watching_since = now_ms
        active = state.active.get(run)
        known = self._by_run.pop(run, None)
        if observed is not None and observed.phase in (Phase.RUNNING, Phase.SUCCEEDED):
            if started := known or active:
                self._note_start(started.job)
        elif active is None or active.stop is not None:
            if known is not None and known.is_recent(now_ms):
                self._note_end(known, now_ms)
        elif observed is not None and (obstacle := observed.obstacle) and obstacle.kind is not ObstacleKind.NO_ROOM:
            if not may_be_strangers_doing(state, active, obstacle.kind):
                self._by_run[run] = self._timed(state, active, obstacle, known, now_ms)
        elif known is not None:  # a pod also loses its reason when it is deleted at its deadline
            self._by_run[run] = known._replace(gone_at=min(known.gone_at or now_ms, now_ms))

    def blocked(self, now_ms: int) -> Iterator[BlockedRun]:
        """The runs that have an obstacle now."""
        return (each for each in self._by_run.values() if each.gone_at is None or now_ms < each.gone_at)

    def _timed(self, state: State, run: Run, obstacle: Obstacle, known: BlockedRun | None, now_ms: int) -> BlockedRun:
        if known is not None and known.leads_to(obstacle, now_ms):
            return known._replace(obstacle=obstacle, gone_at=obstacle.expires_at_ms)
        own_since = now_ms
        # An unconfirmed time may be from before a long pull. It only carries a reported fault over an election.
        is_inherited = obstacle.since_ms < (self._watching_since or 0) and _is_reported(state, run.job)
        if is_inherited or obstacle.confirmed_at_ms is not None:
            own_since = min(now_ms, max(obstacle.since_ms, run.admitted_at))
        ended = self._ended_by_job.get(run.job)
        since = min(own_since, ended.since) if ended is not None and ended.leads_to(obstacle, now_ms) else own_since
        return BlockedRun(run.run, run.job, obstacle, since, own_since, obstacle.expires_at_ms)

    def _note_start(self, job: str) -> None:
        if self._ended_by_job.pop(job, None) is None:
            return
        for run, blocked in self._by_run.items():
            if blocked.job == job:
                self._by_run[run] = blocked._replace(since=blocked.own_since)

    def _note_end(self, ended: BlockedRun, now_ms: int) -> None:
        self._ended_by_job = {job: each for job, each in self._ended_by_job.items() if each.is_recent(now_ms)}
        since = min(ended.since, self._ended_by_job.get(ended.job, ended).since)
        self._ended_by_job[ended.job] = ended._replace(since=since, gone_at=now_ms)


def _is_reported(state: State, job: str) -> bool:
    row = state.faults.by_key.get(f"{AttentionKind.RUN_BLOCKED}/{job}")
    return row is not None and row.awaits_end


def may_be_strangers_doing(state: State, run: Run, kind: ObstacleKind) -> bool:
    """Whether an external caller may have chosen an input of the run that can cause such an obstacle."""
    if run.run not in state.inputs or not _may_be_external(state, run):
        return False
    inputs = external_pod_inputs(state.versions[run.definition].definition, state.with_input(run).overrides)
    match kind:
        case ObstacleKind.SECRET | ObstacleKind.CONFIG_MAP:
            return any(reference_of(variable) for each in inputs for variable in each.environments or ())
        case _ if kind in _RESOURCES_MAY_CAUSE:
            return any(each.resources is not None for each in inputs)
        case ObstacleKind.ROOT_USER:
            return any(each.image for each in inputs)
        case _:
            return kind in _ANY_INPUT_MAY_CAUSE and any(inputs)


def _may_be_external(state: State, run: Run) -> bool:
    """Whether an external caller may have written the run's input, which an administrator's retry repeats."""
    if run.owner:
        return run.owner == EXTERNAL_OWNER
    schedule = state.owed.schedule_of(run.run)
    if schedule is not None and schedule in state.schedules.by_id:
        return state.schedules.by_id[schedule].author is Author.EXTERNAL
    return not run.declared and not state.versions[run.definition].is_private
