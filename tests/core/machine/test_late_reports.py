"""A member's report that has waited in a socket must not make the leader distrust its own clock."""

from slimjobs.core.machine.cluster.messages import MemberReport
from slimjobs.core.machine.cluster.reports import MemberReports
from slimjobs.core.machine.inputs import Now
from slimjobs.core.machine.outbox import Outbox
from slimjobs.core.machine.settings import MachineSettings
from tests.eventlog.raft.support.single_node import ME, A, B, lead, node_with

SETTINGS = MachineSettings()
STALL_MS = 8000


class Leader:
    """Its wall clock and its monotonic clock both show the true time."""

    def __init__(self):
        self._raft = lead(node_with()).raft
        self.reports = MemberReports(self._raft, Outbox(ME), SETTINGS)
        self.receive(at_ms=0, stamped_ms=0)

    def receive(self, at_ms, stamped_ms):
        """Both followers report. Returns whether the leader then distrusts its clock."""
        now = Now(wall_ms=at_ms, monotonic_ns=at_ms * 1_000_000)
        self.reports.read_clock(now)
        for sender in (A, B):
            self.reports.on_report(MemberReport(sender, ME, stamped_ms, 0, 0, 0, b"", 1, "", self._raft.term), now)
        return self.reports.is_skewed


def test_reports_that_waited_during_a_stall_show_no_skew():
    leader = Leader()
    for stall_ends_ms in (STALL_MS, 2 * STALL_MS):
        for stamped_ms in range(stall_ends_ms - STALL_MS + 100, stall_ends_ms + 1, 100):
            assert not leader.receive(stall_ends_ms, stamped_ms)


def test_clocks_that_stay_behind_show_a_skew_after_an_election_timeout():
    leader = Leader()
    times_ms = range(STALL_MS, 2 * STALL_MS, 100)
    skewed_ms = [at_ms for at_ms in times_ms if leader.receive(at_ms, at_ms - STALL_MS)]
    assert skewed_ms == list(range(STALL_MS + SETTINGS.election_milliseconds, 2 * STALL_MS, 100))


def test_clocks_that_are_ahead_show_a_skew_at_once():
    assert Leader().receive(at_ms=100, stamped_ms=STALL_MS)
