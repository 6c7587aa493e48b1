"""Groups, parameters and results as their users see them, while the leader is killed.

Each story has a job that is held until after the kill. So the kill always falls into the middle of the work.
"""

import json
from contextlib import contextmanager

import pytest

from slimjobs.client import Client, RequestInvalid
from tests.support import nodes
from tests.support.clusters import cluster
from tests.support.jobs import HeldJob

pytestmark = pytest.mark.slow

SECONDS = 180
FOLDER = {"FOLDER": {"Required": True}}
NOTE = 'echo "$SLIMFAAS_JOB_NAME $SLIMFAAS_SCHEDULED_AT" >> "$FOLDER/done"'


def definitions(held_job):
    def script(text, **keys):
        return {"Command": ["sh", "-c", held_job.script(text)], "Parameters": FOLDER, "BackoffLimit": 0, **keys}

    return {
        "resize": script(
            '[ "$0" -lt 250 ] || hold $SLIMFAAS_JOB_NAME; echo "$0" >> "$FOLDER/done"', NumberParallelJob=8
        ),
        "album": {"GroupOf": ["resize"], "Parameters": FOLDER},
        "import-a": script(NOTE),
        "import-b": script(NOTE),
        "import-c": script(f"hold $SLIMFAAS_JOB_NAME; {NOTE}"),
        "imports": {"GroupOf": ["import-a", "import-b", "import-c"], "Parameters": FOLDER, "OnSuccess": ["report"]},
        "report": script(NOTE),
        "quote": script(
            'hold $SLIMFAAS_JOB_NAME; printf "%s owes %s" "$CUSTOMER" $((DAYS * 3)) > "$SLIMFAAS_RESULT_FILE"',
            Parameters={**FOLDER, "CUSTOMER": {"Required": True}, "DAYS": {"Type": "integer", "Default": 30}},
            KeepResult=True,
        ),
    }


@pytest.fixture(scope="module")
def held_job(tmp_path_factory):
    return HeldJob(tmp_path_factory.mktemp("held"))


@pytest.fixture(scope="module")
def running(tmp_path_factory, held_job):
    with cluster(tmp_path_factory.mktemp("stories"), definitions(held_job)) as started:
        yield started


@pytest.fixture
def client(running):
    """It asks the leader first, so that the kill breaks its requests too."""
    return Client([member.url for member in running.ready(SECONDS).leader_first()], retry_seconds=SECONDS)


@contextmanager
def without_leader(running, held_job, step):
    """Kill the leader, and let the jobs go on while the others elect one. It returns after the block."""
    leader = running.leader()
    leader.kill()
    held_job.release(step)
    try:
        yield
    finally:
        leader.start()


def done(folder):
    return (folder / "done").read_text().splitlines() if (folder / "done").exists() else []


def test_500_items_each_run_once(running, held_job, client, tmp_path):
    items = [str(number) for number in range(500)]
    (tmp_path / "items").write_text("\n".join(items))
    options = ("--items", str(tmp_path / "items"), "--param", f"FOLDER={tmp_path}", "--key", "once", "--wait", "--json")
    with nodes.client(client.url, "run", *options, "album") as command:
        running.until(lambda: len(done(tmp_path)) >= 200 or command.poll(), "the group is under way", SECONDS)
        assert command.poll() is None, command.communicate()
        with without_leader(running, held_job, "resize"):
            out, err = command.communicate(timeout=SECONDS)
            assert len(done(tmp_path)) == 500, err
    group = json.loads(out)
    assert (command.returncode, "500 of 500 ended\n" in err) == (0, True)
    assert group["Progress"] == {"Total": 500, "Queued": 0, "Running": 0, "Succeeded": 500, "Failed": 0}
    assert sorted(done(tmp_path), key=int) == items
    assert sorted((item.args[0] for item in client.runs(group=group["Id"], status="Succeeded")), key=int) == items
    assert [event.type for event in client.events(run=group["Id"], types="RunSucceeded,RunFailed")] == ["RunSucceeded"]


def test_report_runs_once_after_three_imports(running, held_job, client, tmp_path):
    body = {"Schedule": "0 2 29 2 *", "Parameters": {"FOLDER": tmp_path}}
    schedule = client.request("POST", "/job-schedules/imports", body, {"Idempotency-Key": "once"}).body["Id"]
    instant = "2024-02-29T02:00:00Z"
    started = nodes.slimjobs("schedule", "run", f"imports/{schedule}", "--for", instant, "--url", client.url)
    assert started.returncode == 0, started.stderr
    group = started.stdout.strip()
    running.until(lambda: client.get(group).progress.succeeded == 2, "two imports have succeeded", SECONDS)
    assert list(client.runs(job="report")) == []
    with without_leader(running, held_job, "import-c"):
        [report] = client.wait(group, SECONDS).follow_ups
        assert client.wait(report.id, SECONDS).succeeded
    assert [run.id for run in client.runs(job="report")] == [report.id]
    *imports, last = done(tmp_path)
    assert (sorted(imports), last) == ([f"import-{each} {instant}" for each in "abc"], f"report {instant}")


def test_parameters_go_in_and_a_result_comes_out(running, held_job, client, tmp_path):
    with pytest.raises(RequestInvalid) as refused:
        client.trigger("quote", parameters={"FOLDER": tmp_path, "DAYS": "many"})
    assert [each.pointer for each in refused.value.errors] == ["/Parameters/CUSTOMER", "/Parameters/DAYS"]
    customer = 'Müller & "Söhne" $(DAYS) $HOME'
    active = client.trigger("quote", parameters={"FOLDER": tmp_path, "CUSTOMER": customer})
    queued = client.trigger("quote", parameters={"FOLDER": tmp_path, "CUSTOMER": "acme", "DAYS": 7})
    running.until(lambda: client.get(active).status == "Running", "the first run has started", SECONDS)
    with without_leader(running, held_job, "quote"):
        assert client.wait(active, SECONDS).result == f"{customer} owes 90"
        assert client.wait(queued, SECONDS).result == "acme owes 21"
    for member in running.ready(SECONDS):
        assert Client(member.url).wait(queued, SECONDS).result == "acme owes 21"
