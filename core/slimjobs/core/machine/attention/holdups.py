"""What only the leader knows of late work: why the orchestrator holds runs up, and when the service was last down."""

from __future__ import annotations

from typing import Final

from slimjobs.core.machine.attention.lateness import NOTICE_MS
from slimjobs.core.machine.journal import Journal
from slimjobs.core.machine.requests.queries import Holdups
from slimjobs.core.supervisor.supervisor import Supervisor
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.raft import Raft, Role
from slimjobs.projections.work.outcomes import WORK_LEVEL, Interval

MAX_REASONS: Final = 200
MAX_REASON_LENGTH: Final = 500


class HoldupTracker:
    """Tracks outages and the reasons why runs are held up. It runs on every node, since any may become the leader."""

    def __init__(self, raft: Raft, journal: Journal, supervisor: Supervisor) -> None:
        self._raft = raft
        self._journal = journal
        self._supervisor = supervisor
        self._outages: tuple[Interval, ...] = ()
        self._served_at = 0

    def on_served(self, now_ms: int) -> None:
        """This node leads, or follows a leader."""
        self._served_at = now_ms

    def on_elected(self, now_ms: int) -> None:
        """Note the outage before this election. The log records no outages, so a gap between records counts as one.

        A recent gap in the log is noted too. Otherwise a second restart would cancel the time that work gets to catch
        up after the first.
        """
        state = self._journal.state
        self._outages = state.last_quiet, (max(self._served_at, state.at), now_ms)

    def holdups(self, now_ms: int) -> Holdups | None:
        """The recent outages, and for each job the oldest run that is held up, with the reason.

        None unless this node leads.
        """
        state = self._journal.state
        if self._raft.role is not Role.LEADER or state.level < WORK_LEVEL:
            return None
        reasons: dict[str, tuple[RunId, str]] = {}
        for run in state.active.values():
            if len(reasons) == MAX_REASONS or now_ms - run.admitted_at < NOTICE_MS:
                break
            if run.job not in reasons and (reason := self._reason(run.run)):
                reasons[run.job] = run.run, reason[:MAX_REASON_LENGTH]
        return Holdups(tuple(reasons.values()), self._outages)

    def _reason(self, run: RunId) -> str:
        held_back = self._supervisor.held_back.get(run)
        return self._supervisor.error(run)[0] if held_back is None else held_back.detail
