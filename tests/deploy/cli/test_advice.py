"""The usual mistakes of a new user get one message, which names the cause and the remedy."""

import re
import secrets
import sys
from datetime import UTC, datetime

import pytest

from slimjobs.deploy.cli.printing import tables
from slimjobs.deploy.cli.reports import waiting
from tests.deploy.cli.support.commands import in_process
from tests.support.jobs import ENDLESS, held_command
from tests.support.nodes import node

ADMIN, CI = secrets.token_hex(32), secrets.token_hex(32)
DEFINITIONS = {
    "greet": {"Command": ["echo"], "Visibility": "Private"},
    "nap": {"Command": ENDLESS},
    "quote": {"Command": ["true"], "Parameters": {"DAYS": {"Required": True}}},
    "album": {"GroupOf": ["greet"], "Visibility": "Private"},
    "flaky": {"Command": ["sh", "-c", "exit 7"], "Requeue": {"Times": 2, "DelaySeconds": 1}},
    "noisy": {"Command": ["sh", "-c", "echo down; exit 7"], "Requeue": {"Times": 1, "DelaySeconds": 1}},
    "lingers": {"Command": held_command("echo done; exec >&- 2>&-; hold")},
}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    folder = tmp_path_factory.mktemp("advice")
    (folder / "tokens").write_text(f"admin:{ADMIN}\nci:{CI} trigger greet\n")
    settings = {"SlimFaas__AccessTokenFile": str(folder / "tokens"), "SlimFaas__InternalRole": "read"}
    with node(folder / "data", DEFINITIONS, **settings) as running:
        yield running.ready()


@pytest.fixture
def command(served, monkeypatch, capfd, tmp_path):
    monkeypatch.setenv("SLIMJOBS_TOKEN", ADMIN)
    monkeypatch.chdir(tmp_path)
    return in_process(served.url, monkeypatch, capfd)


@pytest.mark.slow
def test_refusal_without_a_token_names_the_variable(command, monkeypatch):
    monkeypatch.delenv("SLIMJOBS_TOKEN")
    refusal, advice = command("run greet", code=1).err.splitlines()
    assert refusal.endswith("(HTTP 403)")
    assert advice == "  to send a token, set SLIMJOBS_TOKEN"


@pytest.mark.slow
def test_status_says_when_it_sees_only_public_jobs(command, monkeypatch, tmp_path):
    monkeypatch.delenv("SLIMJOBS_TOKEN")
    assert command("status").err == ""
    with node(tmp_path / "data", DEFINITIONS, SlimFaas__TrustedNetworks="none") as closed:
        printed = command(f"status --url {closed.url}", code=1)
    assert "nothing needs attention" not in printed.out
    assert "only public jobs" in printed.err


def test_token_with_its_name_is_recognised_and_not_printed(command, monkeypatch):
    monkeypatch.setenv("SLIMJOBS_TOKEN", f"ci:{CI}")
    err = command("run greet", code=1).err
    assert err.endswith("\n  SLIMJOBS_TOKEN must hold only the token, without the name and colon before it\n")
    assert CI not in err


def test_forbidden_override_is_reported_once(command, monkeypatch):
    monkeypatch.setenv("SLIMJOBS_TOKEN", CI)
    [line] = command("run greet Ada", code=1).err.splitlines()
    assert "'Args'" in line


def test_wrong_url_is_blamed_on_its_source(command, monkeypatch):
    monkeypatch.setenv("SLIMJOBS_URL", "nowhere")
    assert command("status", code=2).err == "slimjobs: SLIMJOBS_URL must be http://HOST:PORT, not 'nowhere'\n"
    assert command("status --url other", code=2).err.startswith("slimjobs: --url must")


def test_missing_parameter_names_the_option(command):
    assert command("run quote DAYS=3", code=2).err.endswith("\n  give it before the job's name: --param DAYS=VALUE\n")


def test_mistyped_parameter_has_each_error_once(command):
    assert command("run --param days=3 quote", code=2).err.splitlines() == [
        "slimjobs: the parameter 'DAYS' is required (and 1 more) (HTTP 400)",
        "  the job has no parameter 'days'; did you mean 'DAYS'?",
    ]


def test_reused_key_points_to_the_concurrency_key(command):
    command("run --key acme greet one")
    assert "use --concurrency-key" in command("run --key acme greet two", code=1).err


def test_refused_items_begin_with_the_cause(command, tmp_path):
    (tmp_path / "items").write_text("one\n")
    assert command("run --items items greet", code=2).err == (
        "slimjobs: 'greet' is not a group: it has no GroupOf (HTTP 400)\n"
    )
    (tmp_path / "items").write_text('{}\n{"Priority": 99}\n')
    first, second = command("run --items items album", code=2).err.splitlines()
    assert first == "slimjobs: the items were refused, so none was queued (HTTP 400)"
    assert second.startswith("  items, line 2: Priority: ")


def test_output_of_a_group_points_to_its_items(served, command):
    group = command("run --wait album").out.split()[0]
    for source in ("", f"--directory {served.directory}"):
        advice = command(f"logs {source} {group}", code=1).err.split("`")[1]
        assert "greet/" in command(advice.removeprefix("slimjobs ")).out


@pytest.mark.slow
def test_waiting_reports_every_failed_try(command):
    out, err = command("run --wait flaky", code=1)
    assert len(set(re.findall(r"(?m)^flaky/(\w+) failed: exit 7, in try [12] of 3$", err))) == 2
    assert "failed: exit 7, in try 3 of 3" in out
    assert "+00:00" not in err


@pytest.mark.slow
def test_failed_try_is_reported_before_the_output_of_the_next(served, command, monkeypatch):
    def write_late(chunks):
        [run] = served.client.runs(job="noisy", limit=1)
        served.client.wait(run)
        for chunk in chunks:
            sys.stderr.write(chunk.decode())

    monkeypatch.setattr(waiting, "write_output", write_late)
    err = command("run --logs noisy", code=1).err
    assert re.findall(r"(?m)^down$|exit 7, in try 1", err) == ["down", "exit 7, in try 1", "down"]


def test_running_is_not_reported_after_the_output(command, held, monkeypatch):
    def release_at_output(chunks):
        for _ in chunks:
            held.release()

    monkeypatch.setattr(waiting, "write_output", release_at_output)
    assert "is running" not in command(f"run --logs lingers {held.argument}").err


def test_show_says_who_holds_the_slots(command):
    first, second = (command("run nap").out.strip() for _ in range(2))
    holder = first.removeprefix("nap/")
    assert f"  waiting: The only slot of 'nap' is held. Holders: {holder}\n" in command(f"show {second}").out


@pytest.mark.parametrize("time", ["2026-03-01T06:30:00+00:00", "2026-03-01T06:30:00.250+00:00"])
def test_times_in_sentences_become_local(time):
    assert tables.with_local_times(f"since {time}: down") == f"since {tables.local_time(1772346600000)}: down"


def test_text_that_only_resembles_a_time_stays():
    text = "since 2026-13-45T06:30:00+00:00"
    assert tables.with_local_times(text) == text


def test_sentence_with_another_day_dates_today_too():
    now = datetime.now(UTC).replace(microsecond=0)
    text = tables.with_local_times(f"from 2020-03-01T06:30:00+00:00 to {now.isoformat()}")
    assert text.endswith(f" to {tables.local_time(1000 * int(now.timestamp()), dated=True)}")
