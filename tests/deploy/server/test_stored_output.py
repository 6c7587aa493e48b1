"""The output of expired runs, its times and its gaps, through real nodes and commands."""

import re
import shutil
import time
from contextlib import contextmanager
from datetime import datetime
from functools import partial

import pytest

from slimjobs.client import AccessDenied, Client, NotFound, RequestInvalid, RequestRefused, RunRef
from slimjobs.client.blocking.output import AttemptOutput
from slimjobs.client.blocking.watch import RunWatch
from slimjobs.core.configuration.document.definitions import store_output_days
from slimjobs.core.configuration.document.jobs import read_configuration
from tests.client.support.relay import PASS, cut_after, refuse_with, relay
from tests.support.builds import CURRENT, THIRD_CODE, extract_release
from tests.support.clusters import Cluster
from tests.support.jobs import HeldJob
from tests.support.nodes import Node, configuration, node, slimjobs
from tests.support.processes import until

EXTERNAL = {"X-Forwarded-For": "192.0.2.1"}
JOBS = {
    "count": {"Command": ["seq"]},
    "script": {"Command": ["sh", "-c"], "BackoffLimit": 0},
    "secret": {"Command": ["echo", "secret"], "KeepSucceededOutputBytes": 0},
}
LIMITED = {"SlimFaas__MaxOutputBytes": "20000"}
WHOLE = "".join(f"{number}\n" for number in range(1, 10001))
CUT = f"{WHOLE[:10000]}\n[... 28894 bytes left out ...]\n{WHOLE[-10000:]}"
NOTICE = "28,894 bytes of this output were left out (SlimFaas__MaxOutputBytes)"


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("stored") / "data", JOBS, SlimFaas__MaxFinishedJobs="1", **LIMITED) as running:
        yield running.ready()


@pytest.fixture(scope="module")
def released(tmp_path_factory):
    return extract_release(tmp_path_factory.mktemp("release"), release=THIRD_CODE)


def expired(client, job, *arguments):
    run = client.wait(client.trigger(job, arguments, overrides={"TtlSecondsAfterFinished": 1})).ref
    until(lambda: run.id not in [each.id for each in client.current_runs(job)], "the run has expired", pause=0.05)
    return run


def get(client, path, headers=None):
    heads = []
    return b"".join(client.stream(path, headers, on_headers=heads.append)).decode(), heads[0]


@contextmanager
def with_shared_runner(tmp_path, build=CURRENT, **settings):
    """Yields a node and its runner. Only the runner has this build, these settings and the limit on output."""
    with Cluster(
        tmp_path, {"SlimFaas__JobsConfiguration": configuration(JOBS)}, names=["data"], shared_runner=True
    ) as nodes:
        nodes.runner.build = build
        nodes.runner.settings |= LIMITED | settings
        [served] = nodes.start().ready()
        yield served, nodes.runner


@pytest.mark.parametrize(
    ("keys", "days"),
    [
        ({}, 7),
        ({"TtlSecondsAfterFinished": 0}, 0),
        ({"KeepFailedOutputBytes": 0}, 0),
        ({"KeepSucceededOutputBytes": 0}, 0),
        ({"KeepSucceededOutputBytes": 0, "TtlSecondsAfterFinished": 0, "StoreOutputDays": 2}, 2),
    ],
)
def test_job_that_keeps_no_output_stores_none_by_default(keys, days):
    definition = read_configuration(configuration({"job": keys})).configuration.definitions["job"]
    assert store_output_days(definition) == days


@pytest.mark.slow
def test_stored_output_is_for_internal_callers_until_it_is_deleted(served):
    warnings = []
    client = Client(served.url, on_warning=warnings.append)
    run = expired(client, "count", "10000")
    text, headers = get(client, path := f"/runs/{run.id}/logs")
    shown = [headers[f"X-SlimFaas-{name}"] for name in ("Output", "Attempt", "Left-Out", "Left-Out-By")]
    assert (text, shown) == (CUT, ["stored", "1", "28894", "SlimFaas__MaxOutputBytes"])
    assert (client.logs(run), client.logs(run, tail=1), warnings) == (CUT, "10000\n", [f"{run}: {NOTICE}"])
    assert b"".join(client.follow_logs(run)).decode() == CUT
    with pytest.raises(AccessDenied):
        get(client, path, EXTERNAL)
    own = client.request("POST", "/job/count", {"Args": ["1"], "TtlSecondsAfterFinished": 1}, headers=EXTERNAL).body[
        "Id"
    ]
    until(lambda: own not in [each.id for each in client.current_runs("count")], "the run has expired", pause=0.05)
    assert get(client, f"/runs/{own}/logs")[0] == "1\n"
    for target, caller in ((f"/job/{run}/logs", None), (f"/runs/{own}/logs", EXTERNAL)):
        with pytest.raises(NotFound):
            get(client, target, caller)
    with pytest.raises(RequestInvalid, match="position"):
        get(client, f"{path}?position=-1")
    with pytest.raises(AccessDenied):
        client.request("DELETE", path, headers=EXTERNAL)
    client.delete_logs(run)
    with pytest.raises(NotFound, match="StoreOutputDays"):
        client.logs(run)


@pytest.mark.slow
def test_commands_show_times_report_gaps_and_delete(served):
    def logs(*arguments):
        result = slimjobs("logs", *map(str, arguments), SLIMJOBS_URL=served.url)
        return result.returncode, result.stdout, result.stderr

    began, client = time.time(), served.client
    old, new = (client.wait(client.trigger("count", ["10000"])).ref for _ in range(2))  # the second displaces the first
    assert logs(old) == logs("-f", new) == (0, CUT, f"slimjobs: {NOTICE}\n")
    stamp, line = logs("--timestamps", "--tail", 1, old)[1].split(" ")
    assert line == "10000\n"
    assert began <= datetime.fromisoformat(stamp).timestamp() <= time.time()
    assert "by deleting the run" in logs("--delete", new)[2]
    assert [logs(*each)[0] for each in (("--delete", "count"), ("--delete", old), (old,))] == [2, 0, 1]


@pytest.mark.slow
@pytest.mark.parametrize("timestamps", [False, True])
def test_follower_that_has_passed_the_limit_resumes_without_gap_or_repeat(served, tmp_path, timestamps):
    """The job prints each batch only when the follower has the one before, so the follower misses nothing."""
    job = HeldJob(tmp_path)
    script = job.script("for n in $(seq 1000 1000 10000); do seq $((n - 999)) $n; hold $n; done")
    run = served.client.trigger("script", [script])
    until(lambda: served.client.get(run).attempts, "it has started")
    cut = cut_after(b'"Position":"%d"}\n' % WHOLE.index("8001\n"))
    seems_complete = refuse_with(
        b"HTTP/1.0 200 OK\r\nX-SlimFaas-Index: 1\r\nContent-Type: application/x-ndjson\r\n\r\n{}\n"
    )
    text, gaps = "", []
    with relay(served, PASS, cut, seems_complete) as proxy:
        for block in Client(proxy.url).follow_logs(run, on_gap=lambda *gap: gaps.append(gap), timestamps=timestamps):
            text += block.decode()
            job.release(text.count("\n"))
    assert (re.subn(r"(?m)^\S+Z ", "", text), gaps) == ((WHOLE, 10000 * timestamps), [])


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("marker", [b"", b"\r\n\r\n"])
def test_tail_that_breaks_before_its_first_byte_has_a_notice(served, marker):
    run, notices = served.client.wait(served.client.trigger("count", ["3"])).ref, []
    with relay(served, cut_after(marker)) as proxy:
        transport = Client(proxy.url).transport
        output = AttemptOutput(transport, notices.append, attempt=1, tail=1, follow=True)
        assert b"".join(RunWatch(transport, run, None, outage_seconds=60).follow(output)) == b"3\n"
    assert ["may be missing" in each for each in notices] == [True]


@pytest.mark.slow
def test_deleting_the_output_of_a_group_covers_all_tries_of_its_items(tmp_path):
    item = {"Command": ["sh", "-c"], "Requeue": {"Times": 1, "DelaySeconds": 1}, "TtlSecondsAfterFinished": 0}
    jobs = {"item": item | {"KeepFailedOutputBytes": 0, "StoreOutputDays": 1}, "all": {"GroupOf": ["item"]}}
    with node(tmp_path / "data", jobs) as served:
        client, items = served.client, [{"Args": ["echo a"]}, {"Args": ["echo a; false"]}]
        group = client.wait(client.trigger("all", items=items)).ref
        until(lambda: not list(client.current_runs("item")), "the items have expired")
        client.delete(group)
        tries = list(client.runs(job="item"))
        assert [client.logs(each) for each in tries] == ["a\n"] * 3
        assert slimjobs("logs", "--delete", group.id, SLIMJOBS_URL=served.url).returncode == 0
        for each in tries:
            with pytest.raises(NotFound):
                client.logs(each)


@pytest.mark.slow
def test_kept_end_stands_in_while_the_runner_is_away(tmp_path):
    with with_shared_runner(tmp_path) as (served, runner):
        run = expired(served.client, "script", "seq 10000; false")
        runner.kill()
        text, headers = get(served.client, f"/runs/{run.id}/logs?timestamps=true")
        shown = [headers[f"X-SlimFaas-{name}"] for name in ("Output", "Timestamps", "Left-Out-By")]
        assert (text, shown) == (WHOLE[-4096:], ["kept", "false", "unreachable"])
        with pytest.raises(RequestRefused, match="cannot be deleted now"):
            served.client.delete_logs(run)
    with with_shared_runner(tmp_path) as (served, _):
        assert served.client.logs(run) == CUT


@pytest.mark.slow
def test_administrator_reads_and_deletes_output_that_outlasts_the_history(tmp_path):
    with with_shared_runner(tmp_path) as (served, runner):
        run, other = (expired(served.client, "count", count).id for count in "23")
        # An object outlives its run for a moment. Its output is stored when it is removed.
        runner.until(lambda: not any((runner.directory / "objects").iterdir()), "the objects are removed")
    shutil.rmtree(tmp_path / "data")
    with with_shared_runner(tmp_path) as (served, runner):
        client, logs = served.client, partial(slimjobs, "logs", SLIMJOBS_URL=served.url)
        assert client.logs(run) == logs(run).stdout == "1\n2\n"
        with pytest.raises(NotFound):
            get(client, f"/runs/{run}/logs", EXTERNAL)
        assert [logs(*each).returncode for each in (("--delete", run), (run,), ("--delete", run))] == [0, 1, 1]
        assert client.logs(other) == "1\n2\n3\n"
        runner.kill()
        with pytest.raises(RequestRefused) as refused:
            client.delete_logs(other)
        assert refused.value.status == 503
        served.stop()
        assert [(each["path"], each["role"]) for each in served.logged("deleted")] == [(f"/runs/{run}/logs", "admin")]


@pytest.mark.slow
def test_damaged_and_dropped_output_of_a_shared_runner_are_notices(tmp_path):
    def listed(headers=None):
        entries = served.client.request("GET", "/attention", headers=headers).body
        return {(each["Kind"], each["Severity"], each["Job"]) for each in entries}

    with with_shared_runner(tmp_path):
        pass  # a runner refuses a directory with this file unless the directory is its own
    (tmp_path / "runner" / "stored-output.db").write_text(WHOLE)
    with with_shared_runner(tmp_path, SlimFaas__MaxStoredOutputBytes="1") as (served, _):
        expired(served.client, "count", "1")
        until(lambda: listed() == {("OutputDamaged", "Notice", None), ("OutputDropped", "Notice", "count")}, "listed")
        assert listed(EXTERNAL) == {("FailuresUnknown", "Fault", None)}


@pytest.mark.slow
@pytest.mark.parametrize("retention", ["30", "90"])
def test_check_advises_on_output_that_outlasts_the_history(tmp_path, retention):
    (path := tmp_path / "jobs.json").write_text(
        '{"Configurations": {"a": {"Command": ["true"], "StoreOutputDays": 90}}}'
    )
    result = slimjobs("check", "--strict", str(path), SlimData__RetentionDays=retention)
    assert (result.returncode, "StoreOutputDays is 90" in result.stdout + result.stderr) == (0, retention == "30")


@pytest.mark.slow
def test_upgrade_reads_old_files_and_stores_nothing_that_a_job_did_not_want_kept(tmp_path, released):
    settings = {"SlimData__Directory": str(tmp_path), "SlimFaas__JobsConfiguration": configuration(JOBS), **LIMITED}
    with Node(settings, build=released) as old:
        run = RunRef("count", old.trigger("count", "10000", TtlSecondsAfterFinished=3600))
        old.until_status(*run, "Succeeded")
        old.stop()
    with Node(settings) as new:
        client, status = new.client, "/jobs/status?job=secret"
        assert client.logs(run) == CUT
        until(
            lambda: client.request("GET", status).body["Definitions"][0]["Definition"]["StoreOutputDays"] == 0,
            "the level has risen",
        )
        with pytest.raises(NotFound):
            client.logs(expired(client, "secret"))
