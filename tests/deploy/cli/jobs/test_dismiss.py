"""What `slimjobs dismiss` marks as intended, against the real service in virtual time."""

from datetime import timedelta

import pytest

from slimjobs.testing import Simulation
from tests.deploy.cli.support.commands import in_process

pytestmark = pytest.mark.slow

DAY = timedelta(days=1)
CONFIGURATION = {
    "Configurations": {"report": {"Command": ["work"]}},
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


def test_each_mark_is_printed_on_stderr(service, command):
    def dismiss(options=""):
        add_paused_schedule(service)
        service.advance(DAY)
        return [text.partition(" since ")[0] for text in command(f"dismiss report {options}")]

    dismissed = "the missing work of report is dismissed: 0 items\n"
    marked = "marked as intended: its schedule '@daily' has been paused"
    assert dismiss() == [dismissed, f"slimjobs: {marked}"]
    assert dismiss("--json") == ['{"Name": "report", "Count": 0}\n', f"slimjobs: {marked}"]
    assert command("status").err.count("notice: report: its schedule") == 2


def test_dismissal_of_notices_gives_up_no_work(service, command):
    add_paused_schedule(service)
    assert command("dismiss --notices report").out == "report has no day-old notice to dismiss\n"
    service.advance(DAY)
    service.job("report", exit_codes=[1, 1])
    failed = service.client.trigger("report")
    service.advance(600)
    printed = command("dismiss --notices report --reason OPS-1")
    assert printed.out == "the notices of report are dismissed\n"
    assert "marked as intended: its schedule '@daily'" in printed.err
    assert service.client.dismiss_notices("report") == []
    assert failed.id in command("status", code=1).out
    assert [run["Dismissal"] for run in service.client.request("GET", "/runs?unresolved=all&results=true").body] == [
        None
    ]
    assert "NoticesDismissed" in command("changes").out
    assert "without an ID" in command(f"dismiss --notices {failed}", code=2).err


def messages_within(service, days):
    """The kinds in each list of each message that the next days bring."""
    known = len(service.notifications)
    service.advance(days * DAY)
    lists = "Began", "Ended", "Ongoing", "Notices"
    sent = (each.body["data"] for each in service.notifications[known:])
    return [{name: [each["Kind"] for each in data[name]] for name in lists if data[name]} for data in sent]


def start_worker(service):
    service.job("report", takes=100 * DAY)
    return service.client.trigger("report")


def pause_for_a_week(service):
    service.client.pause_queue("report", until=service.now + 7 * DAY)


@pytest.mark.parametrize(
    ("cause", "kind"),
    [(add_paused_schedule, "SchedulePaused"), (pause_for_a_week, "QueuePaused")],
)
def test_notice_is_sent_daily_until_it_is_dismissed(service, cause, kind):
    cause(service)
    assert (messages_within(service, 0.9), service.client.dismiss("report")) == ([], [])
    assert messages_within(service, 1.5) == [{"Notices": [kind]}] * 2
    listed = [each.raw for each in service.client.attention()]
    without_versions = [{key: value for key, value in each.items() if key != "Version"} for each in listed]
    assert [each.raw for each in service.client.dismiss("report")] == without_versions
    assert [each.raw for each in service.client.attention()] == listed
    assert messages_within(service, 7) == []


def test_restarted_worker_causes_no_message_until_its_job_has_succeeded(service, command):
    run = start_worker(service)
    service.advance(1.5 * DAY)
    assert "if it is a permanent worker: slimjobs dismiss --notices report" in command("status", 1).out
    assert run.id in command("dismiss --notices report").err
    command("status")
    assert messages_within(service, 0.1) == [{"Ended": ["WorkLate"]}]
    command(f"cancel {run}")
    restarted = command(f"retry {run}").out
    assert messages_within(service, 3) == []
    command(f"cancel {restarted}")
    service.job("report", takes=1)
    service.client.trigger("report")
    service.advance(60)
    start_worker(service)
    assert messages_within(service, 1.5) == [{"Began": ["WorkLate"]}]
