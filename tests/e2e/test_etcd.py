"""The etcd members of the benchmark are real, and so are our own nodes and callers."""

from __future__ import annotations

from pathlib import Path
from signal import SIGKILL, SIGSTOP

import pytest

from tests.bench.etcd import Etcd
from tests.bench.slimjobs_contender import Slimjobs

# Callers give a request up after 0.1 s. With many of them, a busy machine would never respond in time.
CALLERS = 3


@pytest.mark.parametrize("contender", [Etcd, Slimjobs])
def test_measured_requests_succeed(contender: type[Etcd | Slimjobs], tmp_path: Path) -> None:
    with contender(tmp_path).accepting() as leader:
        assert leader.trigger.send() != leader.trigger.send()
        assert leader.keyed_trigger.send() != leader.keyed_trigger.send()
        assert len(str(leader.read_page.send())) > len(str(leader.read_run.send()))


def test_runs_of_true_are_counted(tmp_path: Path) -> None:
    with Slimjobs(tmp_path).running() as job:
        job.complete(10)
        assert job.succeeded() == 10


@pytest.mark.parametrize("contender", [Etcd, Slimjobs])
def test_suspended_leader_is_replaced(contender: type[Etcd | Slimjobs], tmp_path: Path) -> None:
    assert contender(tmp_path).outage_seconds(SIGSTOP, CALLERS) > 0.5


def test_killed_etcd_leader_is_replaced(tmp_path: Path) -> None:
    assert Etcd(tmp_path).outage_seconds(SIGKILL, CALLERS) > 0.5


def test_slimjobs_callers_find_next_leader(tmp_path: Path) -> None:
    assert Slimjobs(tmp_path).outage_seconds(SIGKILL, CALLERS) > 0
