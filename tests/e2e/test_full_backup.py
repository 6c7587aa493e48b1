"""Three nodes are backed up under load, lose all volumes, and give the same answers after a recovery."""

import json
import shlex
import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from slimjobs.http.routes.table import ROUTES
from tests.compatibility.releases import differences
from tests.support.clocks import seconds_to_midday, shifted_clock
from tests.support.clusters import cluster
from tests.support.nodes import slimjobs

LOAD = "load"
JOBS = {
    "fail": {"Command": ["/bin/sh", "-c", "echo it broke; exit 3"], "BackoffLimit": 0, "TtlSecondsAfterFinished": 0},
    "report": {"Command": ["/bin/true"], "NumberParallelJob": 3, "TtlSecondsAfterFinished": 3600},
    "held": {"Command": ["/bin/true"]},
    LOAD: {"Command": ["/bin/true"], "NumberParallelJob": 2, "TtlSecondsAfterFinished": 0},
}

NOT_COMPARED = {
    "/cluster": "the cluster has a new id",
    "/cluster/backup": "the same",
    "/log/snapshot": "the same",
    "/log/index": "the restored log has further records",
    "/metrics": "it is about a process",
    "/job/{name}/{id}/logs": "live output stays with the runner; `/runs/{id}/logs` has what the history keeps",
}

LOG_ROUTES = ("/events", "/log/records")
"""The restored log begins at the backup's snapshot, so these are compared from there on."""


def send(member, method, path, body=None):
    response = member.request(method, path, body)
    assert response.status < 300, (path, response)
    return response.body


def fetch(member, path):
    """The status and the body, which is parsed if it is JSON."""
    response = member.request("GET", path)
    return response.status, response.json() if response.headers.get_content_subtype() == "json" else response.content


def fill(member, shift):
    """Give the quiet jobs runs in every state that lasts. Returns paths for the routes, by the routes' patterns."""
    send(member, "POST", "/queues/held/pause", {"Reason": "maintenance"})
    send(member, "PUT", "/queues/report/limit", {"Limit": 2})
    schedule = send(member, "POST", "/job-schedules/report", {"Schedule": "@yearly", "Args": ["--all"]})["Id"]
    listed = [
        ("report", send(member, "POST", f"/job-schedules/report/{schedule}/run")["Id"]),
        ("held", member.trigger("held", "first", Priority=3)),
        ("held", member.trigger("held", NotBefore=int(time.time() + shift + 86_400) * 1000)),
    ]
    failed, deleted = member.trigger("fail"), member.trigger("held")
    send(member, "DELETE", f"/job/held/{deleted}")
    member.until(lambda: member.get("/job/fail") == [], "the failed run has expired")
    member.until(lambda: member.get(f"/runs/{failed}")["AttemptList"][0]["OutputKept"], "its output is kept")
    member.until_status(*listed[0], "Succeeded")
    now = time.time_ns() // 1_000_000 + 1000 * shift
    hour = now // 3_600_000 * 3_600_000
    return {
        "/job/{name}": ["/job/report", "/job/held", "/job/fail"],
        "/job/{name}/{id}": [f"/job/{job}/{run}" for job, run in listed],
        "/job-schedules/{name}": ["/job-schedules/report"],
        "/job-schedules": ["/job-schedules?owner=ci"],
        "/job-schedules/{name}/{id}": [f"/job-schedules/report/{schedule}"],
        "/job-schedules/{name}/{id}/fires": [f"/job-schedules/report/{schedule}/fires"],
        "/job-schedules/{name}/{id}/preview": [f"/job-schedules/report/{schedule}/preview?schedule=@yearly"],
        "/schedule-preview": [f"/schedule-preview?schedule=@daily&from={now}"],
        "/runs": [f"/runs?job={job}" for job in JOBS if job != LOAD],
        "/runs/{id}": [f"/runs/{run}" for run in (failed, deleted, *dict(listed).values())],
        "/runs/{id}/status": [f"/runs/{run}/status" for run in (failed, deleted)],
        "/runs/status": [f"/runs/status?id={','.join(run for _, run in listed)}"],
        "/runs/{id}/comparison": [f"/runs/{failed}/comparison"],
        "/runs/{id}/logs": [f"/runs/{failed}/logs"],
        "/logs": ["/logs?job=fail&grep=broke"],
        "/missing": [f"/missing?job={job}" for job in JOBS if job != LOAD],
        "/stats": [f"/stats?from={hour - 3_600_000}&to={hour + 3_600_000}"],
        "/changes": [f"/changes?to={now}"],
        "/jobs/at": [f"/jobs/at?time={now}"],
        "/static/{file}": ["/static/none.js"],
        "/static/{folder}/{file}": ["/static/none/none.js"],
    }


def without_load(value):
    """The answer without its parts about the job of the load, and without what changes with the time of day."""
    if isinstance(value, list):
        return [without_load(each) for each in value if not is_about_load(each)]
    if isinstance(value, dict):
        of_pool = ("Occupied", "Queued", "Holders") if "Holders" in value and LOAD in value["Jobs"] else ()
        left_out = (LOAD, "WaitMilliseconds", *of_pool)
        return {key: without_load(each) for key, each in value.items() if key not in left_out}
    return value


def subtract_load(overview):
    """Take the runs of the load out of the totals. Some may not have ended yet."""
    [load] = filter(is_about_load, overview["Jobs"])
    for key in ("Occupied", "Queued", "Unstarted"):
        overview["Totals"][key] -= load[key]
    overview["Totals"]["Started"] -= load["Occupied"] - load["Unstarted"]


def is_about_load(item):
    return item == LOAD or (isinstance(item, dict) and LOAD in (item.get("Job"), item.get("Name")))


def expect_failure_to_be_unknown(expected):
    """The lost cluster may have done the failed run's work after the backup, so the answers about it change."""
    missing = expected["/missing?job=fail"]
    [item] = missing["Items"]
    item |= {"MayHaveRun": True, "Detail": "exit 3; it may have run before a restore"}
    missing["Unknown"] = 1
    [fault] = (each for each in expected["/attention"] if each["Job"] == "fail")
    fault["Text"] += "; its work may have run before a restore"
    fault["Remedy"] = "check whether the work was done: slimjobs missing fail"


def answers(member, paths):
    patterns = {route.path for route in ROUTES if route.method == "GET"} - {*NOT_COMPARED, *LOG_ROUTES}
    found = {path: fetch(member, path) for pattern in patterns for path in paths.get(pattern, [pattern])}
    assert {path for path, (status, _) in found.items() if status != 200 and "none" not in path} == set()
    subtract_load(found["/jobs/overview"][1])
    return {path: without_load(body) for path, (_, body) in found.items() if "none" not in path}


def index_of(item):
    """The index of a record, or that of an event, which is written as 7.0."""
    return int(float(item["Index"]))


def log_between(member, first, last):
    """What the routes of the log have between two indices."""
    lines = fetch(member, f"/events?from={first}")[1].splitlines()
    records, following = [], first
    while following <= last:  # a page also ends where a segment of the log does
        page = member.get(f"/log/records?from={following}")
        assert page["First"] == following < page["Next"]
        records, following = records + page["Records"], page["Next"]
    return [[each for each in items if index_of(each) <= last] for items in (map(json.loads, lines), records)]


def events_of_load(member, runs, last):
    details = {run: fetch(member, f"/runs/{run}") for run in runs}
    return {
        run: [each for each in body["LogEvents"] if index_of(each) <= last]
        for run, (status, body) in details.items()
        if status == 200
    }


def has_complete_backup(member):
    """Whether the node sends a backup now. It must not send one that lacks the oldest output."""
    status, body = fetch(member, "/cluster/backup") if member.is_ready else (503, b"")
    assert status == 503 or b"it broke" in body.replace(b"echo it broke", b"")
    return status == 200


@contextmanager
def load_on(members):
    """Trigger runs during the block. Yields those that were accepted, with the index of the response."""
    accepted, stop = {}, threading.Event()

    def keep_triggering(member):
        while not stop.wait(0.02):
            response = member.request("POST", f"/job/{LOAD}")
            if response.status == 202:
                accepted[response.body["Id"]] = int(response.headers["x-slimfaas-index"])

    with ThreadPoolExecutor() as pool:
        callers = [pool.submit(keep_triggering, member) for member in members]
        try:
            yield accepted
        finally:
            stop.set()
    for caller in callers:
        caller.result()


def test_answers_are_equal_after_the_loss_of_all_volumes(tmp_path):
    file, shift = tmp_path / "all.backup", seconds_to_midday()
    with cluster(tmp_path, JOBS, {"SlimData__SnapshotIntervalEntries": "100", **shifted_clock(shift)}) as nodes:
        leader, first = nodes.leader(), nodes["node-0"]
        paths, source = fill(leader, shift), nodes.leader_first()[1]
        with load_on(nodes) as accepted:
            nodes.until(lambda: len(accepted) > 100 and any(source.directory.glob("*.snap")), "there is a snapshot")
            before_backup = set(accepted)
            done = slimjobs("cluster", "backup", str(file), "--json", "--url", source.url)
            assert done.returncode == 0, done.stderr
            last = json.loads(done.stdout)["Index"]
            nodes.until(lambda: max(accepted.copy().values()) > last, "the cluster goes on after the backup")
        expected = answers(leader, paths)
        load = {run: events for run, events in events_of_load(leader, accepted, last).items() if events}
        assert before_backup <= load.keys() < accepted.keys()
        old_log = log_between(leader, 1, last)

        for member in nodes:
            member.kill()
            shutil.rmtree(member.directory)
        arguments = "--from", str(file), "--directory", str(first.directory), "--name", first.name
        done = slimjobs("cluster", "recover", *arguments, **shifted_clock(shift))
        assert done.returncode == 0, done.stderr
        [snapshot] = (int(each.stem.removeprefix("snapshot-")) for each in first.directory.glob("*.snap"))
        nodes.start()
        nodes.until(lambda: has_complete_backup(nodes["node-1"]), "a node that has just joined sends a backup")
        nodes.ready().settle()

        nodes.until(
            lambda: slimjobs("cluster", "status", "--url", first.url).returncode == 0, "all nodes have the history"
        )
        assert log_between(first, snapshot + 1, last) == [
            [each for each in items if index_of(each) > snapshot] for items in old_log
        ]
        # The shared runner still has the jobs of the lost cluster. The problem gives the command that deletes them.
        [problem] = nodes.until(lambda: first.get("/jobs/status")["Problems"], "the old jobs are reported")
        done = slimjobs(*shlex.split(problem.partition("If that cluster is gone: slimjobs ")[2]))
        assert done.returncode == 0, done.stderr
        nodes.until(lambda: not any(each.get("/jobs/status")["Problems"] for each in nodes), "the old jobs are gone")
        expect_failure_to_be_unknown(expected)
        for member in nodes:
            found = answers(member, paths)
            failed_run = found[paths["/runs/{id}"][0]]
            assert "restored or recovered afterwards" in failed_run.pop("NotChecked")
            assert found == expected, differences(expected, found)
            assert events_of_load(member, accepted, last) == load
