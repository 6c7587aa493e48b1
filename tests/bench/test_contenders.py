"""How contenders are compared: in turns, and only within a round."""

from signal import SIGKILL
from types import SimpleNamespace

import pytest

from tests.bench.contenders import in_rounds, ratio
from tests.bench.failover import outage_rows
from tests.bench.side_by_side import P50, RATE, compare


def test_order_rotates_each_round():
    calls = []

    def measure(contender):
        calls.append(contender.name)
        return len(calls)

    measured = in_rounds([SimpleNamespace(name="ours"), SimpleNamespace(name="theirs")], measure, 3, "calls")
    assert calls == ["ours", "theirs", "theirs", "ours", "ours", "theirs"]
    assert measured == {"ours": [1, 4, 5], "theirs": [2, 3, 6]}


def test_ratio_compares_within_rounds():
    assert ratio([100.0, 20.0, 30.0], [50.0, 10.0, 40.0]) == pytest.approx(2.0)


def test_row_has_medians_and_ratios():
    row = compare(RATE, {"slimjobs": [1500, 3000, 1200], "Nomad": [500, 500, 600], "etcd": [3000, 6000, 3000]})
    assert " ".join(row.measured.split()) == "slimjobs 1,500 /s Nomad 500 /s (3.00x) etcd 3,000 /s (0.50x)"


@pytest.mark.parametrize(
    ("figure", "ours", "goal"),
    [
        (RATE, 12, "at least 3 times Nomad's: reached"),
        (RATE, 11, "at least 3 times Nomad's: NOT REACHED"),
        (P50, 2, "at most 0.5 times Nomad's: reached"),
        (P50, 3, "at most 0.5 times Nomad's: NOT REACHED"),
    ],
)
def test_row_judges_its_aim(figure, ours, goal):
    assert compare(figure, {"slimjobs": [ours], "Nomad": [4], "etcd": [1]}).goal == goal


def test_outage_reports_median_and_worst():
    ours, _ = outage_rows(SIGKILL, {"slimjobs": [0.1, 0.2, 3.0], "etcd": [1.0, 1.1, 1.2]})
    assert ours.measured == "median 0.20 s, worst 3.00 s"
    assert "NOT REACHED" in ours.goal
