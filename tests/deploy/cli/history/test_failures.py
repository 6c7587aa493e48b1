"""`history --failed` against a real node: the same text with and without a request for each run."""

import json

import pytest

from slimjobs.client.blocking.transport import HttpTransport
from slimjobs.deploy.cli.sources import remote_history
from tests.deploy.cli.support.commands import in_process
from tests.support.nodes import node

pytestmark = pytest.mark.slow

SCRIPT = {"Command": ["sh", "-c", 'eval "$0"; exit 3'], "BackoffLimit": 0, "TtlSecondsAfterFinished": 3600}
SCRIPTS = {
    "seq 30": "brief",
    r"printf '\033[31mred\033[0m\t\377\n1%%\r2%%\n\nend'": "brief",
    'echo "the password is $PASSWORD"': "brief",
    "seq 3000": "brief",
    "head -c 9000 /dev/zero | tr '\\0' x": "partly",
    "echo only live": "unkept",
}
CLEANS_UP = "sleep 86400 & trap 'echo cleaned up; exit 7' TERM; echo working; wait"


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    folder = tmp_path_factory.mktemp("failures")
    (folder / "password").write_text("correct-horse")
    secret = {"name": "PASSWORD", "valueFrom": {"file": str(folder / "password")}}
    definitions = {
        "brief": {**SCRIPT, "Environments": [secret]},
        "partly": {**SCRIPT, "OnFailure": ["after"]},
        "after": {**SCRIPT, "Args": ["echo afterwards"]},
        "unkept": {**SCRIPT, "KeepFailedOutputBytes": 0},
        "cancelled": SCRIPT,
        "all": {"GroupOf": ["brief"]},
    }
    with node(folder / "data", definitions) as running:
        for script, job in SCRIPTS.items():
            running.trigger(job, script)
        running.client.trigger("all", items=[{"Name": "brief", "Args": ["echo item"]}])
        run = running.trigger("cancelled", CLEANS_UP)
        running.until(lambda: "working" in str(running.request("GET", f"/runs/{run}/logs").body), "the trap is set")
        assert running.request("POST", "/runs/cancel?job=cancelled").body == {"Count": 1}

        def is_complete():
            failed = running.get("/runs?status=Failed&tail=1")
            return (len(failed), sum("Output" in run for run in failed)) == (10, 8)

        running.until(is_complete, "all runs have failed, and their output is kept")
        yield running


@pytest.fixture
def command(served, monkeypatch, capfd):
    return in_process(served.url, monkeypatch, capfd)


def test_only_runs_whose_kept_output_is_incomplete_are_read_alone(served, command, monkeypatch):
    paths, request = [], HttpTransport.request
    read_output = remote_history.RemoteHistory.output

    def counted(transport, method, path, *arguments, **options):
        paths.append(path.partition("?")[0])
        return request(transport, method, path, *arguments, **options)

    def counted_output(source, run, *arguments):
        paths.append(jobs[run])
        return read_output(source, run, *arguments)

    jobs = {run["Id"]: run["Job"] for run in served.get("/runs")}
    monkeypatch.setattr(HttpTransport, "request", counted)
    monkeypatch.setattr(remote_history.RemoteHistory, "output", counted_output)
    printed = command("history --failed").out
    assert sorted(paths) == ["/runs", "/runs", "/whoami", "cancelled", "partly", "unkept"]
    for text in ("| the password is ***", "| only live", f"| {'x' * 9000}", "follow-up of", "1 of 1 item failed"):
        assert text in printed


def test_cancelled_run_shows_what_it_printed_while_it_was_stopped(command):
    assert command("history cancelled --failed").out.rstrip().endswith("  | working\n  | cleaned up")


def test_json_has_no_further_fields(command):
    plain, tailed = (json.loads(command(f"history brief --failed --json {more}").out) for more in ("", "--tail 1"))
    assert [list(row) for row in tailed] == [[*row, "Output", "OutputAttempt"] for row in plain]
