"""`slimjobs dismiss JOB` counts and asks, and the client's `if_version`."""

import io
import json

import pytest

from slimjobs.client import Changed, Client
from tests.deploy.cli.support.customers import DAY, HOUR, starting_services

pytestmark = pytest.mark.slow


class Keyboard(io.StringIO):
    """A terminal on which something happens before the answer is typed."""

    def __init__(self, answer, meanwhile=lambda: None):
        super().__init__(answer)
        self._meanwhile = meanwhile

    def isatty(self):
        return True

    def readline(self, *_):
        self._meanwhile()
        return super().readline()


@pytest.fixture
def app(monkeypatch, capfd):
    """The daily reports of two customers have failed, and one of the two has paused since."""
    with starting_services(monkeypatch, capfd) as start:
        app = start(CatchUpSeconds=7 * DAY)
        app.subscribe("acme")
        app.subscribe("birch")
        app.fail("acme", "birch")
        app.advance(7 * HOUR)
        app.client.pause_schedule("report", "birch")
        yield app


def days(app):
    return sorted(item.raw["ScheduledDate"] for item in app.client.missing(job="report"))


def test_dry_run_counts_and_changes_nothing(app):
    assert app.command("dismiss report --dry-run").out == "2 items of report would be given up\n"
    assert json.loads(app.command("dismiss report --dry-run --json").out) == {"Name": "report", "Count": 2}
    assert "--dry-run takes a JOB" in app.command("dismiss report/acme --dry-run", code=2).err
    assert "report" in app.command("dismiss reprot --dry-run", code=1).err
    assert len(days(app)) == 2


@pytest.mark.parametrize(("stdin", "flags"), [(io.StringIO(), ""), (Keyboard("n\n"), "--yes")])
def test_script_is_not_asked(app, monkeypatch, stdin, flags):
    monkeypatch.setattr("sys.stdin", stdin)
    assert app.command(f"dismiss report {flags}").out == "the missing work of report is dismissed: 2 items\n"
    assert days(app) == []


def test_no_is_no(app, monkeypatch):
    monkeypatch.setattr("sys.stdin", Keyboard("\n"))
    assert "Give up 2 items of report? [y/N]" in app.command("dismiss report", code=1).err
    assert len(days(app)) == 2


def test_day_that_fails_during_the_question_stays(app, monkeypatch):
    monkeypatch.setattr("sys.stdin", Keyboard("y\n", lambda: app.advance(DAY)))
    printed = app.command("dismiss report")
    assert printed.out == "the missing work of report is dismissed: 2 items\n"
    assert "still listed: 1 item" in printed.err
    assert days(app) == ["2030-01-02"]


def test_terminal_is_not_asked_about_an_empty_list_and_gives_up_nothing(app, monkeypatch):
    app.command("dismiss report")
    real = Client.dismiss
    monkeypatch.setattr(Client, "dismiss", lambda *args, **options: app.advance(DAY) or real(*args, **options))
    monkeypatch.setattr("sys.stdin", Keyboard("n\n"))
    assert "still listed: 1 item" in app.command("dismiss report").err
    assert days(app) == ["2030-01-02"]


def test_operator_retries_and_dismisses_only_what_it_has_read(app):
    client = Client(app.simulation.url, token=app.simulation.tokens["web"])
    version = client.missing(job="report", schedule="acme", with_version=True).version
    app.advance(DAY)
    assert client.retry_missing(job="report", schedule="acme", if_version=version, dry_run=True).started == 1
    dismissal = client.dismiss_schedule("report", "acme", if_version=version)
    assert (dismissal.given_up, dismissal.left) == (1, 1)


def test_operator_edits_by_a_version_that_firing_does_not_change(app):
    client = Client(app.simulation.url, token=app.simulation.tokens["web"])
    read = client.get_schedule("report", "acme")
    app.advance(DAY)
    client.edit_schedule("report", "acme", cron="0 7 * * *", if_version=read.version)
    with pytest.raises(Changed):
        client.remove_schedule("report", "acme", if_version=read.version)


def test_client_names_the_versions_of_pauses_and_dry_runs(app):
    pause = app.client.pause_queue("report", if_version="none").pause
    with pytest.raises(Changed, match="is now paused"):
        app.client.pause_queue("report", reason="other", if_version="none")
    app.client.trigger("report", parameters={"CUSTOMER": "cedar", "TO": "a"})
    counted = app.client.cancel_runs(job="report", dry_run=True, with_version=True)
    app.advance(1)
    app.client.trigger("report", parameters={"CUSTOMER": "dune", "TO": "a"})
    assert app.client.cancel_runs(job="report", if_version=counted.version) == 1
    assert app.client.resume_queue("report", if_version=pause.version).pause is None
