"""What `slimjobs dismiss` marks as intended, against the real service in virtual time."""

from datetime import timedelta

import pytest

from slimjobs.testing import Simulation
from tests.deploy.cli.support.commands import in_process

pytestmark = pytest.mark.slow

DAY = timedelta(days=1)
CONFIGURATION = {
    "Configurations": {name: {"Command": ["work"]} for name in ("report", "worker")},
    "Webhooks": {"ops": {"Url": "http://127.0.0.1:9/alerts", "Faults": True}},
}


@pytest.fixture
def service():
    with Simulation(CONFIGURATION) as running:
        yield running


@pytest.fixture
def command(service, monkeypatch, capfd):
    return in_process(service.url, monkeypatch, capfd)


def add_paused_schedule(service):
    return service.client.request("POST", "/job-schedules/report", {"Schedule": "@daily", "Paused": True}).body["Id"]


def test_each_mark_is_printed_and_a_pipe_gets_the_released_line(service, command, monkeypatch):
    def dismiss(options=""):
        add_paused_schedule(service)
        service.advance(DAY)
        return [text.partition(" since ")[0] for text in command(f"dismiss report {options}")]

    released = "the failures and missed times of report are dismissed\n"
    marked = "marked as intended: its schedule '@daily' has been paused"
    assert dismiss() == [released, f"slimjobs: {marked}"]
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    assert dismiss("--json") == ['{"Name": "report"}\n', f"slimjobs: {marked}"]
    assert dismiss() == [released + marked, ""]
    assert command("status").out.count("notice: report: its schedule") == 3
