"""`slimjobs logs --grep` and the client's `search_logs`, with real runners."""

import json
import subprocess
import time

import pytest

from slimjobs.client import AsyncClient, Client, SearchCoverage
from slimjobs.core.orchestrators.process.outputs.directory import STORE_NAME
from tests.client.support.relay import refuse_with, relay
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.support.builds import CURRENT, LAST_CODE, extract_release
from tests.support.clusters import Cluster
from tests.support.jobs import HeldJob
from tests.support.nodes import client, configuration, node
from tests.support.ports import free_port
from tests.support.processes import HANG_SECONDS, until

pytestmark = pytest.mark.slow

SHELL = {"Command": ["sh", "-c"], "BackoffLimit": 0}
JOBS = {
    **dict.fromkeys(("plain", "many", "held", "silent", "cut", "both-a", "both-b"), SHELL),
    "stored": {**SHELL, "TtlSecondsAfterFinished": 1},
    "unstored": {**SHELL, "TtlSecondsAfterFinished": 0},
    "twice": {**SHELL, "BackoffLimit": 1},
    "item": {"Command": ["sh", "-c"], "Requeue": {"Times": 1, "DelaySeconds": 1}},
    "batch": {"GroupOf": ["item"]},
}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    folder = tmp_path_factory.mktemp("grep")
    (folder / "password").write_text("hunter2-hunter2")
    secret = {**SHELL, "Environments": [{"name": "PASSWORD", "valueFrom": {"file": str(folder / "password")}}]}
    with node(folder / "data", JOBS | {"secret": secret}, SlimFaas__MaxOutputBytes="1000000") as running:
        yield running.ready()


def ran(served, job, script):
    return served.client.wait(served.client.trigger(job, [script])).ref


def expired(served, job, script):
    run = ran(served, job, script)
    until(lambda: not list(served.client.current_runs(job)), "the job's runs have expired", pause=0.05)
    return run


def grep(served, code, *arguments):
    done = slimjobs_in_process("logs", "--grep", *map(str, arguments), SLIMJOBS_URL=served.url)
    assert done.returncode == code, done
    return done


def test_lines_come_with_their_runs_newest_first(served):
    old = ran(served, "plain", "echo order 4711 paid; echo other; printf 'sent\\torder \\033[1m4711\\302\\233'")
    new = ran(served, "plain", "echo ORDER 4711 again; exit 3")
    done = grep(served, 0, "order 4711", "plain")
    assert done.stdout == f"{old}  order 4711 paid\n{old}  sent\torder 4711\\u009b\n"
    assert done.stderr == ""
    assert grep(served, 0, "order 4711", "-i", "--limit", 1).stdout == f"{new}  ORDER 4711 again\n"
    assert json.loads(grep(served, 0, "4711", "--failed", "--json", "pla*").stdout) == [
        {"Job": "plain", "Id": new.id, "Attempt": 1, "Attempts": 1, "Line": "ORDER 4711 again"}
    ]
    assert grep(served, 0, "4711", new).stdout == grep(served, 0, "4711", new.id).stdout == f"{new}  ORDER 4711 again\n"
    missed = grep(served, 1, "order 4712", "--json", "plain")
    assert missed.stdout == "[]\n"
    assert missed.stderr == "slimjobs: not found: the whole output of 2 runs was searched\n"


def test_all_attempts_are_searched(served, tmp_path):
    run = ran(served, "twice", f"mkdir {tmp_path}/once 2>/dev/null && echo got first && exit 1; echo got second")
    assert grep(served, 0, "got", "twice").stdout == f"{run}  attempt 2: got second\n{run}  attempt 1: got first\n"


def test_running_attempt_is_searched_as_far_as_it_has_got(served, tmp_path):
    job = HeldJob(tmp_path)
    run = served.client.trigger("held", [job.script("printf 'half a line'; hold")])
    job.ready()
    until(lambda: served.client.get(run).attempts and served.client.logs(run), "its output has arrived")
    assert grep(served, 0, "half", "held").stdout == f"{run}  half a line\n"
    job.release()


def test_stored_output_is_searched_also_if_it_is_empty(served):
    ran(served, "stored", "true")
    run = expired(served, "stored", "seq 100000")
    runner = served.directory / "runner"
    until(lambda: (runner / STORE_NAME).exists() and not any(runner.glob("outputs/*.stored.*")), "both are stored")
    assert grep(served, 0, "54321", "stored").stdout == f"{run}  54321\n"
    assert "the whole output of 2 runs" in grep(served, 1, "absent", "stored").stderr
    served.client.delete_logs(run)
    assert "1 had no output left" in grep(served, 6, "54321", "stored").stderr


def test_exit_code_1_needs_all_output(served):
    ran(served, "unstored", "echo 1")
    failed = expired(served, "unstored", "seq 10000; exit 1")
    summary = "of 2 runs, 1 had no output left, 1 had only the kept end\n"
    assert grep(served, 6, "1234", "unstored").stderr == f"slimjobs: not found in what could be searched: {summary}"
    done = grep(served, 0, "9999", "unstored")
    assert done.stdout == f"{failed}  9999\n"
    assert done.stderr.endswith(f"there may be more: {summary}")
    ran(served, "cut", "seq 300000")
    assert "1 had a part left out" in grep(served, 6, "150000", "cut").stderr
    assert grep(served, 6, "left out", "cut").stdout == ""


def test_secret_cannot_be_guessed(served):
    run = ran(served, "secret", 'echo "password $PASSWORD"; printf "hunter2\\033[0m-hunter2\\n"; exit 1')
    grep(served, 1, "hunter", "secret")
    assert grep(served, 0, "password ***", "secret").stdout == f"{run}  password ***\n"


def test_group_stands_for_all_tries_of_its_items(served, tmp_path):
    flaky = f"mkdir {tmp_path}/once 2>/dev/null && echo item failed && exit 1; echo item again"
    items = [{"Args": [flaky]}, {"Args": ["echo item fine"]}]
    group = served.client.request("POST", "/job/batch", {"Items": items}).body["Id"]
    served.client.wait(group)
    for selection in ([group], ["--group", group], ["item"], ["batch,item"]):
        lines = [each["Line"] for each in json.loads(grep(served, 0, "item", "--json", *selection).stdout)]
        assert lines == ["item again", "item fine", "item failed"]
    grep(served, 1, "absent", "batch,item")
    assert "1 is a group, whose items were not selected" in grep(served, 6, "item", "batch").stderr


def test_many_matches_come_once_each_and_a_closed_pipe_ends_the_search(served):
    ran(served, "many", "seq 100000")
    lines = [each.line for each in served.client.search_logs("1", job="many")]
    assert lines == [text for text in map(str, range(1, 100_001)) if "1" in text]
    with client(served.url, "logs", "--grep", "1", "many") as process:
        process.stdout.readline()
        process.stdout.close()
        assert process.wait(HANG_SECONDS) == 0
        assert process.stderr.read() == ""


@pytest.mark.parametrize(
    ("arguments", "cause"),
    [
        (["--grep", ""], "one line of 1 to 1,000 characters"),
        (["--grep", "a\nb"], "one line of 1 to 1,000 characters"),
        (["--grep", "a", "nobody"], "no job 'nobody' is known"),
        (["--grep", "a", ""], "must not be empty"),
        (["--grep", "a", "none-*"], "matches no job"),
        (["--grep", "a", "plain/" + "a" * 16], "has no run"),
        (["--grep", "a", "--group", "a" * 16], "has no run"),
        (["--grep", "a", "--follow"], "--follow does not work with --grep"),
        (["--since", "1h", "plain"], "--since needs --grep"),
        ([], "Missing argument"),
    ],
)
def test_errors_do_not_look_like_no_match(served, arguments, cause):
    done = slimjobs_in_process("logs", *arguments, SLIMJOBS_URL=served.url)
    assert done.returncode == 2
    assert cause in done.stderr


def test_absent_service_and_full_disk_are_errors(served):
    assert slimjobs_in_process("logs", "--grep", "a", SLIMJOBS_URL=f"http://127.0.0.1:{free_port()}").returncode == 2
    ran(served, "silent", "echo a")
    with open("/dev/full", "w") as full:
        command = [*CURRENT.program, "logs", "--url", served.url, "--grep", "a", "silent"]
        assert subprocess.run(command, stdout=full, stderr=subprocess.DEVNULL, check=False).returncode == 2


def responding(served, headers, step):
    """A proxy that answers the first request itself."""
    head = f"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nX-SlimFaas-Index: 1\r\n{headers}\r\n"
    return relay(served, refuse_with(f"{head}{json.dumps(step)}".encode()))


def test_exit_code_1_needs_the_whole_history(served):
    step = {"Found": [], "Runs": {"Whole": 3}, "Error": None, "Next": None}
    now_ms = time.time_ns() // 1_000_000
    for period, code in (([], 6), (["--since", now_ms - 1], 6), (["--since", now_ms], 1)):
        with responding(served, f"X-SlimFaas-History-From: {now_ms}\r\n", step) as proxy:
            assert ("the history begins at" in grep(proxy, code, "a", *period).stderr) == (code == 6)


def test_response_that_cannot_be_understood_is_an_error(served):
    with responding(served, "", {}) as proxy:
        grep(proxy, 2, "a")


async def test_both_clients_report_what_was_not_searched(served):
    gone = ran(served, "both-a", "echo hello")
    served.client.delete(gone)
    run = ran(served, "both-b", "echo Hello")
    warnings, reports = [], []
    [match] = Client(served.url, on_warning=warnings.append).search_logs("hello", ignore_case=True, jobs="both-*")
    assert match.ref == run
    assert warnings == ["the search of the output is incomplete: of 2 runs, 1 had no output left"]
    async with AsyncClient(served.url) as other:
        assert [each async for each in other.search_logs("Hello", jobs="both-*", on_incomplete=reports.append)] == [
            match
        ]
    assert reports == [SearchCoverage(whole=1, gone=1)]


@pytest.mark.parametrize("runner", ["current", "released"])
def test_every_node_searches_a_shared_runner_and_says_when_it_is_away(tmp_path, runner):
    with Cluster(tmp_path, {"SlimFaas__JobsConfiguration": configuration(JOBS)}, shared_runner=True) as nodes:
        if runner == "released":
            (tmp_path / "release").mkdir()
            nodes.runner.build = extract_release(tmp_path / "release", release=LAST_CODE)
        members = list(nodes.start().ready())
        stored = expired(members[0], "stored", "echo order 1")
        live = ran(members[0], "plain", "seq 50000; echo order 2")
        for member in members:
            assert grep(member, 0, "order").stdout == f"{live}  order 2\n{stored}  order 1\n"
        assert len(grep(members[1], 0, "1", "plain").stdout.splitlines()) == sum("1" in str(n) for n in range(50001))
        grep(members[2], 1, "absent")
        nodes.runner.stop()
        assert "2 could not be read now (" in grep(members[0], 2, "order").stderr


def test_released_node_is_an_error(tmp_path):
    (tmp_path / "release").mkdir()
    with node(tmp_path / "data", JOBS, build=extract_release(tmp_path / "release", release=LAST_CODE)) as old:
        assert "upgrade it" in grep(old.ready(), 2, "order").stderr
