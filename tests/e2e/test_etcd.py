"""The etcd members of the benchmark are real, and so are our own nodes and callers."""

from __future__ import annotations

from pathlib import Path
from signal import SIGKILL, SIGSTOP

import pytest

from tests.bench.etcd import Etcd
from tests.bench.slimjobs_contender import Slimjobs


def test_etcd_rate_grows_with_callers(tmp_path: Path) -> None:
    etcd = Etcd(tmp_path)
    alone, many = etcd.puts(1), etcd.puts(64)
    assert alone.failed == many.failed == 0
    assert many.rate > alone.rate > 0


@pytest.mark.parametrize("contender", [Etcd, Slimjobs])
def test_suspended_leader_is_replaced(contender: type[Etcd | Slimjobs], tmp_path: Path) -> None:
    assert 0.5 < contender(tmp_path).outage_seconds(SIGSTOP) < 10


def test_killed_etcd_leader_is_replaced(tmp_path: Path) -> None:
    assert 0.5 < Etcd(tmp_path).outage_seconds(SIGKILL) < 10


def test_slimjobs_callers_find_next_leader(tmp_path: Path) -> None:
    ours = Slimjobs(tmp_path)
    seen = ours.puts(8)
    assert seen.rate > 0
    assert not seen.failed
    assert len(seen.work_us) == 4
    assert 0 < ours.outage_seconds(SIGKILL) < 10
