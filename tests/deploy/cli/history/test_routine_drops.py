"""`slimjobs changes` leaves the drops by age out of its text, and says so."""

import json
from datetime import timedelta

import pytest

from slimjobs.deploy.cli.history import history_and_changes
from slimjobs.deploy.cli.reports.changes import is_drop_by_age
from slimjobs.eventlog.events.retention import DropReason
from slimjobs.testing import Simulation
from tests.deploy.cli.support.commands import in_process

JOBS = {"Configurations": {"dump": {"Command": ["true"]}}, "Schedules": {"dump": [{"Schedule": "0 3 * * *"}]}}
LEFT_OUT = "routine drops of old history; --kind cluster shows all"


@pytest.fixture(scope="module")
def sim():
    """Its history has a pause and a resume, each followed by several drops."""
    settings = {"SlimData__RetentionDays": 10}
    with Simulation(JOBS, start="2024-07-01T00:00Z", settings=settings, tokens={"alice": "admin"}) as sim:
        sim.advance(timedelta(days=12))
        sim.client.pause_queue("dump")
        sim.advance(timedelta(days=3))
        sim.client.resume_queue("dump")
        sim.advance(timedelta(days=3))
        yield sim


@pytest.fixture
def command(sim, monkeypatch, capfd):
    monkeypatch.setenv("SLIMJOBS_TOKEN", sim.tokens["alice"])
    return in_process(sim.url, monkeypatch, capfd)


@pytest.mark.parametrize("reason", DropReason)
def test_only_a_drop_by_age_is_routine(reason):
    change = {"Action": "HistoryDropped", "Fields": [{"Field": "Reason", "From": None, "To": reason.value}]}
    assert is_drop_by_age(change) == (reason is DropReason.AGE)
    assert not is_drop_by_age(change | {"Action": "Paused"})


@pytest.mark.slow
def test_text_counts_the_drops_that_it_leaves_out(command):
    drops = command("changes --kind cluster").out.count("HistoryDropped")
    printed = command("changes")
    assert "HistoryDropped" not in printed.out
    assert printed.out.endswith(f"\nleft out {drops} {LEFT_OUT}\n")
    assert LEFT_OUT not in printed.err


@pytest.mark.slow
def test_period_with_only_drops_does_not_seem_empty(command):
    printed = command("changes --since 2024-07-16T01:00")
    assert printed.out == f"left out 3 {LEFT_OUT}\n"


@pytest.mark.slow
def test_limits_count_what_is_shown(command, monkeypatch):
    assert command("changes --limit 2").out.count("queue dump") == 2
    monkeypatch.setattr(history_and_changes, "DEFAULT_ROWS", 2)
    assert "these are the newest" not in command("changes").err
    monkeypatch.setattr(history_and_changes, "DEFAULT_ROWS", 1)
    printed = command("changes")
    assert "queue dump: Resumed" in printed.out
    assert "these are the newest 1" in printed.err


@pytest.mark.slow
def test_exports_keep_the_drops(command):
    assert "HistoryDropped" in command("changes --csv").out
    assert json.loads(command("changes --json").out)[0]["Action"] == "HistoryDropped"
