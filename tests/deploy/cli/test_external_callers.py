"""A caller without a role must not take an empty result for good news."""

import json
import secrets

import pytest

from slimjobs.client import Client
from tests.deploy.cli.support.commands import in_process
from tests.support.nodes import node

pytestmark = pytest.mark.slow

READER, PARTIAL, STARTER = (secrets.token_hex(32) for _ in range(3))
DEFINITIONS = {
    "open": {"Command": ["true"], "Visibility": "Public"},
    "secret": {"Command": ["true"], "Visibility": "Private"},
}
NOTE = "slimjobs: only public jobs were searched; for the others, set SLIMJOBS_TOKEN\n"
UNKNOWN_ID = "a" * 16


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    folder = tmp_path_factory.mktemp("external")
    (folder / "tokens").write_text(f"reader:{READER} read\npartial:{PARTIAL} read op*\nstarter:{STARTER} trigger\n")
    settings = {"SlimFaas__AccessTokenFile": str(folder / "tokens"), "SlimFaas__TrustedNetworks": "none"}
    with node(folder / "data", DEFINITIONS, **settings) as running:
        yield running.ready()


@pytest.fixture
def command(served, monkeypatch, capfd, tmp_path):
    monkeypatch.delenv("SLIMJOBS_TOKEN", raising=False)
    monkeypatch.chdir(tmp_path)
    return in_process(served.url, monkeypatch, capfd)


@pytest.mark.parametrize(
    ("line", "code"),
    [
        ("history open", 0),
        ("history open --failed", 0),
        ("history open --json", 0),
        ("history open --csv", 0),
        ("changes open --kind Queue", 0),
        ("list open", 0),
        ("list open --json", 0),
        ("schedule list open --json", 0),
        ("events --job open --type RunFailed", 0),
        ("show open", 1),
        ("logs open", 1),
        ("result open", 1),
        (f"show open/{UNKNOWN_ID}", 1),
        (f"logs open/{UNKNOWN_ID}", 1),
        (f"explain {UNKNOWN_ID}", 1),
    ],
)
def test_empty_result_says_that_only_public_jobs_were_searched(command, monkeypatch, line, code):
    external = command(line, code)
    assert external.err.count(NOTE) == 1
    monkeypatch.setenv("SLIMJOBS_TOKEN", READER)
    with_role = command(line, code)
    assert (with_role.out, NOTE in with_role.err) == (external.out, False)


@pytest.mark.parametrize(
    "line",
    [
        "status",
        "status --json",
        "history",
        "history --failed --since 1h",
        "history --json",
        "history --csv --quiet",
        "changes",
        "list",
        "list --json",
        "schedule list",
        "events --type RunFailed",
    ],
)
def test_command_about_all_jobs_fails_and_says_how_to_sign_in(served, command, monkeypatch, line):
    external = command(line, 1)
    assert external.err.count("only public jobs were searched; for the others, set SLIMJOBS_TOKEN") == 1
    assert served.get("/whoami")["Reason"] in external.err
    assert "nothing needs attention" not in external.out
    monkeypatch.setenv("SLIMJOBS_TOKEN", READER)
    assert "only public jobs" not in command(line).err


@pytest.mark.parametrize(
    "line",
    [
        "retry --failed --yes",
        "retry --failed --dry-run",
        "cancel --status Queued --yes",
        "history secret --failed",
        "list secret",
        "cluster status",
        f"wait {UNKNOWN_ID}",
    ],
)
def test_command_that_needs_hidden_runs_fails(command, line):
    assert command(line, 1).out == ""


def test_monitor_without_a_role_gets_a_fault(served, command):
    [entry] = served.get("/attention")
    assert (entry["Kind"], entry["Severity"]) == ("FailuresUnknown", "Fault")
    assert json.loads(command("status --json", 1).out)["Problems"] == [entry["Text"]]
    assert Client(served.url, token=READER).attention() == []


def test_empty_result_names_the_limit_of_a_role(command, monkeypatch):
    for token, note in ((PARTIAL, "were searched: op*"), (STARTER, "only its own runs")):
        monkeypatch.setenv("SLIMJOBS_TOKEN", token)
        assert note in command("history --failed").err
        assert note in command(f"explain {UNKNOWN_ID}", 1).err


def test_result_about_a_public_job_has_the_note_only_for_a_period_or_an_export(command):
    assert command("changes open").err == ""
    assert NOTE in command("changes open --since 1d").err
    exported = command("changes open --csv").err
    assert NOTE in exported
    assert "the callers are hidden" in exported
    assert exported.endswith("caller sees: only public jobs\n")


def test_pools_are_refused_instead_of_empty(command):
    assert "set SLIMJOBS_TOKEN" in command("pool list", code=1).err


def test_status_fails_if_its_token_is_refused(command, monkeypatch):
    without = command("status", code=1)
    monkeypatch.setenv("SLIMJOBS_TOKEN", secrets.token_hex(32))
    refused = command("status", code=1)
    assert (refused.out, "the token was refused" in refused.err) == (without.out, True)
    monkeypatch.setenv("SLIMJOBS_TOKEN", READER)
    assert command("status").err == ""
