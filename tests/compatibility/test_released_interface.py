"""The routes, fields and metrics of the last release still work.

Commands, settings and Python names have their own `test_released_*` modules.
"""

import json
import re
import time
from urllib.parse import parse_qs, urlsplit

import pytest

from tests.compatibility.intended_breaks import assert_only_intended
from tests.compatibility.openapi_changes import breaking_changes
from tests.compatibility.openapi_client import ReleasedClient
from tests.compatibility.public_surface import (
    clock_after,
    forbidding_server,
    jobs_needing_attention,
    json_lines,
    metrics,
    open_archive,
    run_to_success,
    single_node,
    until_healthy,
)
from tests.compatibility.releases import FIRST_RELEASE, LAST_RELEASE, RELEASE_OF, THIRD_RELEASE, Archive, differences
from tests.support.api_server import write_kubeconfig
from tests.support.builds import TENTH_CODE

GREET = {
    "Command": ["echo"],
    "ImagesWhitelist": ["example/app:*"],
    "BackoffLimit": 3,
    "TtlSecondsAfterFinished": 3600,
    "NumberParallelJob": 4,
    "Resources": {"Requests": {"cpu": "400m"}, "Limits": {"cpu": "400m"}},
}
JOBS = {
    "Configurations": {
        "greet": GREET,
        "yearly": GREET,
        "monthly": {**GREET, "Parameters": {"CUSTOMER": {}}},
        "blocked": {"Command": ["true"], "DependsOn": ["absent"]},
        "later": GREET,
        "noisy": {"Command": ["sh", "-c", "echo first; echo last; exit 1"], "BackoffLimit": 0},
        "sum": {"Command": ["sh", "-c", 'printf 42 > "$SLIMFAAS_RESULT_FILE"'], "KeepResult": True},
        "hooked": {"Command": ["false"], "BackoffLimit": 0, "Hook": {"When": {"/status": "firing"}}},
        "part": {"Command": ["true"], "DependsOn": ["absent"], "Parameters": {"DAY": {}}},
        "whole": {"GroupOf": ["part"], "Parameters": {"DAY": {}}},
        "owing": {"Command": ["false"], "BackoffLimit": 0, "Parameters": {"DAY": {}}},
        "fail": {"Command": ["false"], "BackoffLimit": 0, "TtlSecondsAfterFinished": 3600},
    }
}
OVERRIDES = {
    "Args": ["a", "b"],
    "Image": "example/app:2",
    "Resources": {"Requests": {"cpu": "200m"}, "Limits": {"cpu": "300m"}},
    "Environments": [{"name": "ONE", "value": "1"}],
    "DependsOn": [],
    "BackoffLimit": 2,
    "TtlSecondsAfterFinished": 1800,
    "RestartPolicy": "OnFailure",
}
SCHEDULE = {
    **OVERRIDES,
    "Schedule": "0 0 29 2 *",
    "TimeZone": "Europe/Paris",
    "ConcurrencyPolicy": "Forbid",
    "StartingDeadlineSeconds": 50,
    "Paused": True,
}
DAY_MS = 86_400_000
WITH_OUTAGE = Archive(RELEASE_OF[TENTH_CODE], "stopped.tar.gz")


def next_cursor(page):
    return parse_qs(urlsplit(re.match("<(.*?)>", page.headers["Link"])[1]).query)["continue"][0]


def use_runs(client):
    stale = {"consistency": "stale"}
    for template, parameters, path in [
        ("/job/{name}", {}, ""),
        ("/job/{name}/{id}", {"id": "some"}, "some"),
        ("/job/{name}/{id}/logs", {"id": "some"}, "some/logs"),
    ]:
        parameters = {"name": "greet", "Idempotency-Key": f"key-{path}", **parameters}
        accepted = client.call("POST", template, 202, parameters, OVERRIDES).body
        assert client.call("POST", template, 202, parameters, OVERRIDES).body == accepted
        client.node.until_status("greet", accepted["Id"], "Succeeded")
        run = {"name": "greet", "id": accepted["Id"], **stale}
        shown = client.call("GET", "/job/{name}/{id}", 200, {**run, "wait": 1}).body
        assert differences({"Path": path, "Definition": OVERRIDES}, shown) == []
    output = client.call("GET", "/job/{name}/{id}/logs", 200, {**run, "follow": "true", "tail": 1, "attempt": 1})
    assert output.text == "a b\n"

    batch = [{**OVERRIDES, "Name": "greet"}, {"Name": "blocked"}, {"Name": "blocked"}]
    _, first, second = client.call("POST", "/jobs", 202, {"Idempotency-Key": "batch"}, batch).body
    listing = {"name": "blocked", "status": "Queued", "limit": 1, **stale}
    page = client.call("GET", "/job/{name}", 200, listing)
    assert [row["Id"] for row in page.body] == [first["Id"]]
    page = client.call("GET", "/job/{name}", 200, {**listing, "continue": next_cursor(page)})
    assert [row["Id"] for row in page.body] == [second["Id"]]

    queued = {"name": "blocked", "id": first["Id"]}
    assert client.call("GET", "/job/{name}/{id}", 200, queued).body["Why"]
    client.call("DELETE", "/job/{name}/{id}", 200, queued)
    client.call("GET", "/job/{name}/{id}", 404, queued)
    definitions = client.call("GET", "/jobs/status", 200, stale).body["Definitions"]
    assert {each["Name"]: each["Queued"] for each in definitions}["blocked"] == 1

    client.call("POST", "/job/{name}", 422, {"name": "greet", "Idempotency-Key": "key-"}, {"Args": ["other"]})
    invalid = client.call("POST", "/job/{name}", 400, {"name": "greet"}, {"Args": 1})
    assert [error["pointer"] for error in invalid.body["errors"]] == ["/Args"]


def use_events(client):
    def events(parameters):
        return json_lines(client.call("GET", "/events", 200, {"job": "blocked", **parameters}).text)

    everything = events({"from": 1, "consistency": "stale"})
    assert [each["Type"] for each in everything if "Id" in each] == ["RunEnqueued", "RunEnqueued", "RunDeleted"]
    assert events({"from": 1, "limit": 1}) == everything[:1]
    assert events({"Last-Event-ID": everything[0]["Index"]}) == everything[1:]


def use_schedules(client):
    job, stale = {"name": "yearly"}, {"consistency": "stale"}
    added = client.call("POST", "/job-schedules/{name}", 201, {**job, "Idempotency-Key": "schedule"}, SCHEDULE)
    one, template = {**job, "id": added.body["Id"]}, "/job-schedules/{name}/{id}"
    assert differences([SCHEDULE], client.call("GET", "/job-schedules/{name}", 200, {**job, **stale}).body) == []
    for action, paused in [("resume", False), ("pause", True)]:
        client.call("POST", f"{template}/{action}", 200, one)
        assert client.call("GET", template, 200, {**one, **stale}).body["Paused"] is paused
    run = client.call("POST", f"{template}/run", 202, {**one, "Idempotency-Key": "now"})
    client.node.until_status("yearly", run.body["Id"], "Succeeded")
    period = {"from": 0, "to": 1, "limit": 1}
    assert client.call("GET", f"{template}/fires", 200, {**one, **period, **stale}).body["Fires"] == []
    client.call("DELETE", template, 204, one)
    client.call("GET", template, 404, one)


def use_cluster(client):
    """With one node, transfer and removal are refused. `test_released_commands` carries them out with three."""
    cluster = client.call("GET", "/cluster", 200, {"consistency": "stale"}).body
    assert differences({"Leader": "node", "Members": [{"Name": "node", "Role": "Leader"}]}, cluster) == []
    client.call("POST", "/cluster/transfer", 409, body={"To": "absent"})
    client.call("DELETE", "/cluster/members/{name}", 409, {"name": "node"})
    backup = (FIRST_RELEASE.folder / "schedule-jobs-backup.json").read_bytes()
    restored = client.call("POST", "/cluster/restore", 200, body=backup).body
    assert restored["Restored"] + restored["Known"] == 2
    for route in ("/health", "/ready", "/metrics", "/", "/openapi.json"):
        assert client.call("GET", route, 200).text


def use_trigger_options(client):
    due_ms = int(time.time() * 1000) + 3_600_000
    body = {**OVERRIDES, "Priority": 3, "NotBefore": due_ms}
    expected = {"Status": "Queued", "Priority": 3, "NotBeforeTimestamp": due_ms}
    for template in ("/job/{name}", "/job/{name}/{id}", "/job/{name}/{id}/logs"):
        path = {"id": "a"} if "{id}" in template else {}
        accepted = client.call("POST", template, 202, {"name": "later", "wait": 0.01, **path}, body).body
        assert differences(expected, client.node.get(f"/job/later/{accepted['Id']}")) == []
    [accepted] = client.call("POST", "/jobs", 202, body=[{**body, "Name": "later"}]).body
    assert differences(expected, client.node.get(f"/job/later/{accepted['Id']}")) == []

    for template, path in [("/dry-run/{name}", {}), ("/dry-run/{name}/{id}", {"id": "a"})]:
        checked = client.call("POST", template, 200, {"name": "later", "Idempotency-Key": "dry", **path}, body).body
        assert differences({"Path": path.get("id", ""), "StartsAtOnce": False, "Definition": OVERRIDES}, checked) == []
    [status] = client.call("GET", "/jobs/status", 200, {"job": "later", "rows": 1}).body["Definitions"]
    assert (status["Queued"], len(status["Queue"])) == (4, 1)
    summary = client.call("GET", "/status-jobs", 200, {"consistency": "stale"}).body
    assert {each["Name"]: each["QueueLength"] for each in summary}["later"] == 4


def use_queues(client):
    queue, restriction = {"name": "later"}, {"Until": int(time.time() * 1000) + 3_600_000, "Reason": "maintenance"}
    paused = client.call("POST", "/queues/{name}/pause", 200, queue, restriction).body
    assert differences(restriction, paused["Pause"]) == []
    limited = client.call("PUT", "/queues/{name}/limit", 200, queue, {**restriction, "Limit": 2}).body
    assert differences({**restriction, "Limit": 2}, limited["Limit"]) == []
    assert client.call("POST", "/queues/{name}/resume", 200, queue).body["Pause"] is None
    assert client.call("DELETE", "/queues/{name}/limit", 200, queue).body["Limit"] is None


def use_schedule_options(client):
    preview = {"schedule": "0 9 * * *", "timeZone": "Asia/Tokyo", "count": 2, "from": "1970-01-01T12:00Z"}
    assert client.call("GET", "/schedule-preview", 200, preview).body["Instants"] == [DAY_MS, 2 * DAY_MS]
    added = client.call("POST", "/job-schedules/{name}", 201, {"name": "yearly"}, {**SCHEDULE, "Priority": 2}).body
    missed = {"name": "yearly", "id": added["Id"], "for": "2024-02-29T00:00+01:00"}
    run = client.call("POST", "/job-schedules/{name}/{id}/run", 202, missed).body
    expected = {"Priority": 2, "ScheduledTimestamp": 1709161200000}
    assert differences(expected, client.node.get(f"/runs/{run['Id']}")) == []


def selecting(run):
    """Every filter of runs, each with a value that this run matches, and each with a value that it does not match."""
    start = run["InQueueTimestamp"]
    matching = {"job": run["Job"], "status": run["Status"], "from": start, "to": start + 1, "id": run["Id"]}
    matching |= {"caller": "Internal", "q": run["Args"][0], "started": str(run["StartTimestamp"] > 0).lower()}
    return matching, {"reason": "Evicted", "schedule": "a" * 16, "activeAt": 1, "queuedAt": 1}


def use_history(client):
    stale, node = {"consistency": "stale"}, client.node
    older, newer = (run_to_success(node, "greet", word) for word in ("older", "newer"))
    node.settle()  # stale reads do not wait for the history
    run = client.call("GET", "/runs/{id}", 200, {"id": newer}).body
    assert client.call("GET", "/runs/{id}", 200, {"id": newer, **stale}).body["Status"] == "Succeeded"
    output = {"id": newer, "follow": "true", "tail": 1, "attempt": 1, **stale}
    assert client.call("GET", "/runs/{id}/logs", 200, output).text == "newer\n"

    matching, others = selecting(run)
    assert [row["Id"] for row in client.call("GET", "/runs", 200, matching | stale).body] == [newer]
    for name, value in others.items():
        assert client.call("GET", "/runs", 200, {**matching, name: value}).body == []
    listing = {"job": "greet", "limit": 1}
    cursor = next_cursor(client.call("GET", "/runs", 200, listing))
    assert client.call("GET", "/runs", 200, {**listing, "continue": cursor}).body[0]["Id"] == older
    assert newer in client.call("GET", "/runs", 200, {"format": "csv"}).text

    period = {"from": run["InQueueTimestamp"] - DAY_MS, "to": run["InQueueTimestamp"] + DAY_MS}
    steps = client.call("GET", "/stats", 200, {"job": "greet", "step": "1d", **period, **stale}).body
    assert sum(step["Succeeded"] for step in steps) == len(node.get("/runs?job=greet&status=Succeeded"))
    recent = client.call("GET", "/jobs/recent", 200, {"limit": 1, **stale}).body
    assert [row["Id"] for each in recent if each["Job"] == "greet" for row in each["Runs"]] == [newer]
    moment = {"job": "later", "time": run["InQueueTimestamp"], **stale}
    assert differences([{"Job": "later", "Queued": 4}], client.call("GET", "/jobs/at", 200, moment).body) == []

    changes = {"job": "later", "kind": "Queue", "caller": "Internal", "limit": 3, **period, **stale}
    cursor = next_cursor(client.call("GET", "/changes", 200, changes))
    rest = client.call("GET", "/changes", 200, {**changes, "continue": cursor, "format": "json"}).body
    assert [change["Action"] for change in rest] == ["Paused"]

    events = {"run": newer, "type": "RunSucceeded", "since": period["from"], "until": period["to"]}
    assert [each["Id"] for each in json_lines(client.call("GET", "/events", 200, events).text)] == [newer]


def use_run_actions(client):
    node = client.node
    failed, queued, other = (node.trigger(job, "action") for job in ("fail", "blocked", "blocked"))
    node.until_status("fail", failed, "Failed")
    for action, run in [("retry", failed), ("cancel", queued), ("delete", queued)]:
        matching, others = selecting(node.get(f"/runs/{run}"))
        for name, value in others.items():
            assert client.call("POST", f"/runs/{action}", 200, {**matching, name: value}).body["Count"] == 0
        assert client.call("POST", f"/runs/{action}", 200, {**matching, "dryRun": "true"}).body["Count"] == 1
        key = {"Idempotency-Key": "many"} if action == "retry" else {}
        assert client.call("POST", f"/runs/{action}", 200, matching | key).body["Count"] == 1
    assert node.request("GET", f"/job/blocked/{queued}").status == 404

    client.call("POST", "/runs/{id}/cancel", 200, {"id": other})
    assert node.get(f"/job/blocked/{other}")["Reason"] == "Cancelled"
    retry = client.call("POST", "/runs/{id}/retry", 202, {"id": other, "Idempotency-Key": "one"}).body
    assert node.get(f"/job/blocked/{retry['Id']}")["RetryOf"] == other


def use_archives(client):
    page = client.call("GET", "/log/records", 200, {"from": 1, "acceptGap": "true"}).body
    assert (page["Cluster"], page["First"]) == (client.node.get("/cluster")["ClusterId"], 1)
    archive, progress = {"id": "9f86d081884c7d65"}, {"Through": 5, "GapFirst": 1, "GapLast": 2}
    assert client.call("PUT", "/archives/{id}", 200, archive, progress).body["Through"] == 5
    client.call("DELETE", "/archives/{id}", 200, archive)
    assert json_lines(client.node.get("/events?type=ArchiveForgotten"))[0]["Archive"] == archive["id"]


def use_dashboard_and_clock(client):
    assert client.call("GET", "/whoami", 200).body["Internal"] is True
    assert client.call("POST", "/cluster/reset-clock", 200).body["Reset"] is False
    for template, file in [
        ("/", {}),
        ("/static/{file}", {"file": "main.js"}),
        ("/static/{folder}/{file}", {"folder": "lib", "file": "api.js"}),
    ]:
        tag = client.call("GET", template, 200, file).headers["ETag"]
        client.call("GET", template, 304, {**file, "If-None-Match": tag})


def use_conditional_reads(client):
    """Needs a node on which nothing changes."""
    job, run = {"name": "yearly"}, {"id": run_to_success(client.node, "yearly")}
    client.node.settle()
    at = client.node.get(f"/runs/{run['id']}")["InQueueTimestamp"]
    reads = {"/job-schedules/{name}": job, "/job/{name}": job, "/job/{name}/{id}": job | run, "/runs/{id}": run}
    reads |= {"/jobs/at": {"time": at}, "/stats": {"from": at - DAY_MS, "to": at}}
    for template in (*reads, "/changes", "/jobs/recent", "/jobs/status", "/pools", "/runs", "/status-jobs"):
        parameters = reads.get(template, {})
        tag = client.call("GET", template, 200, parameters).headers["ETag"]
        client.call("GET", template, 304, {**parameters, "If-None-Match": tag})

    cursor = next_cursor(client.call("GET", "/jobs/status", 200, {"limit": 1}))
    rest = client.call("GET", "/jobs/status", 200, {"continue": cursor}).body["Definitions"]
    assert rest == client.node.get("/jobs/status")["Definitions"][1:]
    assert client.call("GET", "/log/index", 200, {"after": 1, "wait": 1}).body["Index"] > 1


def use_groups_and_keys(client):
    node, keyed = client.node, {"ConcurrencyKey": "acme", "Parameters": {"DAY": "monday"}}
    body = {**keyed, "Items": [{"ConcurrencyKey": "first"}, {}]}
    for template, path in [("/dry-run/{name}", {}), ("/dry-run/{name}/{id}", {"id": "a"})]:
        client.call("POST", template, 400 if path else 200, {"name": "whole", **path}, body)  # a group takes no path
    for template in ("/job/{name}/{id}", "/job/{name}/{id}/logs"):
        client.call("POST", template, 400, {"name": "whole", "id": "a"}, body)
        client.call("POST", template, 202, {"name": "part", "id": "a"}, keyed)
    [line] = client.call("POST", "/jobs", 202, body=[{"Name": "part", **keyed}]).body
    assert differences(keyed, node.get(f"/runs/{line['Id']}")) == []
    client.call("POST", "/job-schedules/{name}", 201, {"name": "part"}, {"Schedule": "@yearly", **keyed})
    assert differences([keyed], node.get("/job-schedules/part")) == []

    group = client.call("POST", "/job/{name}", 202, {"name": "whole"}, body).body["Id"]
    item = {"group": group, "concurrencyKey": "first"}
    assert differences([{"Job": "part"}], client.call("GET", "/runs", 200, item).body) == []
    for action, more in [("cancel", {}), ("retry", {"reason": "Cancelled", "includeRetried": "true"}), ("delete", {})]:
        assert client.call("POST", f"/runs/{action}", 200, item | more).body["Count"] == 1


def use_pools(client):
    pool, pause = {"pool": "all"}, {"Until": int(time.time() * 1000) + DAY_MS, "Reason": "maintenance"}
    client.call("POST", "/pools/{pool}/pause", 200, pool, pause)
    assert differences([{"Pause": pause}], client.call("GET", "/pools", 200, {"consistency": "stale"}).body) == []
    client.call("POST", "/pools/{pool}/resume", 200, pool)
    delayed = client.node.trigger("yearly", NotBefore=pause["Until"])
    client.call("POST", "/runs/{id}/start", 200, {"id": delayed})
    client.node.until_status("yearly", delayed, "Succeeded")


def use_backups(client):
    backup = (THIRD_RELEASE.folder / "schedule-jobs-backup.json").read_bytes()
    assert client.call("POST", "/cluster/restore", 200, body=backup).body["Restored"] == 4
    assert client.node.get("/jobs/status?job=greet")["Definitions"][0]["Limit"]["Limit"] == 2
    assert client.node.get("/cluster")["ClusterId"] in client.call("GET", "/cluster/backup", 200).text


def use_hooks_and_retries(client):
    hook = {"name": "hooked", "Idempotency-Key": "delivery"}
    assert client.call("POST", "/hooks/{name}", 200, hook, {"status": "resolved"}).body["Reason"]
    run = client.call("POST", "/hooks/{name}", 202, hook, {"status": "firing"}).body["Id"]
    client.node.until_status("hooked", run, "Failed")
    for status in (202, 409):
        client.call("POST", "/runs/{id}/retry", status, {"id": run, "skipRetried": "true"})


def use_stored_output(client):
    run = {"id": run_to_success(client.node, "greet", "stored")}
    for template, path in [("/runs/{id}/logs", run), ("/job/{name}/{id}/logs", {"name": "greet", **run})]:
        assert client.call("GET", template, 200, {**path, "timestamps": "true"}).text.endswith("Z stored\n")
        assert client.call("GET", template, 200, {**path, "attempt": 1, "position": 3}).text == "red\n"
    client.call("DELETE", "/runs/{id}/logs", 409, {**run, "consistency": "stale"})  # only after the run has expired


def use_lists_for_audits(client):
    assert client.call("GET", "/job-schedules", 200, {"owner": "nobody", "consistency": "stale"}).body == []
    assert "ImageDigest" in client.call("GET", "/runs", 200, {"format": "csv", "allColumns": "true"}).text
    page = client.call("GET", "/log/snapshot", 200, {"from": 1, "offset": 0}).body
    assert page["Cluster"] == client.node.get("/cluster")["ClusterId"]


def use_attention_and_comparisons(client):
    node, stale = client.node, {"consistency": "stale"}
    assert "hooked" in [entry["Job"] for entry in client.call("GET", "/attention", 200, stale).body]
    client.call("GET", "/attention", 304, {"If-None-Match": "*"})  # other runs may still change the list

    earlier, later = (run_to_success(node, "greet", word) for word in ("earlier", "later"))
    template, run = "/runs/{id}/comparison", {"id": later}
    compared = client.call("GET", template, 200, run)
    assert compared.body["LastSuccess"]["Id"] == earlier
    assert len(compared.body["Differences"]) == 1
    client.call("GET", template, 304, {**run, **stale, "If-None-Match": compared.headers["ETag"]})


def use_outcomes_and_dismissals(client):
    node = client.node
    run_to_success(node, "sum")
    [run] = client.call("GET", "/runs", 200, {"job": "sum", "results": "true"}).body
    assert run["Result"] == "42"
    period = {"from": run["InQueueTimestamp"] - DAY_MS, "to": run["InQueueTimestamp"] + DAY_MS}
    for summed in ("jobs", "steps"):
        rows = client.call("GET", "/stats", 200, {"job": "sum", "sum": summed, **period}).body
        assert [row["Succeeded"] for row in rows] == [1]

    node.until_status("noisy", node.trigger("noisy"), "Failed")

    def tail():
        return client.call("GET", "/runs", 200, {"job": "noisy", "tail": 1}).body[0].get("Output")

    assert node.until(tail, "the output is kept") == "last\n"
    assert "noisy" in jobs_needing_attention(node)
    client.call("POST", "/queues/{name}/dismiss", 204, {"name": "noisy"})
    assert "noisy" not in jobs_needing_attention(node)


def use_work_statuses(client):
    node, options = client.node, {"wait": 0.01, "consistency": "stale"}
    done, waiting = run_to_success(node, "sum"), node.trigger("blocked")
    node.settle()  # stale reads do not wait for the history
    expected = [
        {"Id": done, "Status": "Succeeded", "HasEnded": True, "Tries": 1, "Result": "42"},
        {"Id": waiting, "Status": "Queued", "HasEnded": False, "Result": None},
    ]
    for each in expected:
        status = client.call("GET", "/runs/{id}/status", 200, {"id": each["Id"], "progress": "true", **options}).body
        assert differences(each, status) == []
    statuses = client.call("GET", "/runs/status", 200, {"id": f"{done},{'a' * 16},{waiting}", **options}).body
    assert differences(expected, statuses) == []


def use_dismissals_with_a_result(client):
    node, prefer = client.node, {"name": "noisy", "Prefer": "return=representation"}
    node.until_status("noisy", node.trigger("noisy"), "Failed")
    assert "noisy" in jobs_needing_attention(node)
    assert client.call("POST", "/queues/{name}/dismiss", 200, prefer).body["Intended"] == []
    assert "noisy" not in jobs_needing_attention(node)


def use_aliases(client):
    template, alias = "/job-schedules/{name}/{id}", {"name": "monthly", "id": "customer-17"}
    body = {**SCHEDULE, "Priority": 2, "ConcurrencyKey": "acme", "Parameters": {"CUSTOMER": "17"}}
    created = client.call("PUT", template, 201, alias, body).body
    expected = {**body, "Id": created["Id"], "Alias": "customer-17"}
    assert differences(expected, client.call("GET", template, 200, alias).body) == []
    for customer, found in [("17", [expected]), ("18", [])]:
        listing = {"name": "monthly", "param": f"CUSTOMER={customer}"}
        assert differences(found, client.call("GET", "/job-schedules/{name}", 200, listing).body) == []

    replaced = client.call("PUT", template, 200, alias, {"Schedule": "@yearly"}).body
    assert differences({"Id": created["Id"], "Schedule": "@yearly", "Paused": True}, replaced) == []
    client.call("DELETE", template, 204, alias)
    client.call("GET", template, 404, alias)


def use_filters_by_parameter_and_caller(client):
    run, _ = (client.node.trigger("part", Parameters={"DAY": day}) for day in ("friday", "saturday"))
    friday = {"job": "part", "param": "DAY=friday"}
    assert [row["Id"] for row in client.call("GET", "/runs", 200, friday).body] == [run]
    for caller, found in [("Internal", [run]), ("somebody-else", [])]:
        events = client.call("GET", "/events", 200, {"run": run, "type": "RunEnqueued", "caller": caller}).text
        assert [each["Id"] for each in json_lines(events)] == found
    for action, more in [("cancel", {}), ("retry", {"reason": "Cancelled"}), ("delete", {"status": "Queued"})]:
        assert client.call("POST", f"/runs/{action}", 200, friday | more).body["Count"] == 1


def use_dismissals_with_a_reason(client):
    run = client.node.trigger("noisy")
    client.node.until_status("noisy", run, "Failed")
    client.call("POST", "/queues/{name}/dismiss", 204, {"name": "noisy"}, {"Reason": "OPS-142"})
    assert client.call("GET", "/runs/{id}", 200, {"id": run}).body["Dismissal"]["Reason"] == "OPS-142"


def use_starts_and_ends(client):
    preview = {"schedule": "@daily", "from": "1970-01-01", "notBefore": "1970-01-03", "notAfter": "1970-01-04"}
    assert client.call("GET", "/schedule-preview", 200, preview).body["Instants"] == [2 * DAY_MS, 3 * DAY_MS]

    body = {"Schedule": "@daily", "NotBefore": "2080-01-01", "NotAfter": "2080-01-31"}
    added = client.call("POST", "/job-schedules/{name}", 201, {"name": "yearly"}, body).body
    template, schedule = "/job-schedules/{name}/{id}", {"name": "yearly", "id": added["Id"]}
    assert differences(body, client.call("GET", template, 200, schedule).body) == []
    moved = {**body, "NotBefore": "2081-01-01", "NotAfter": "2081-01-31"}
    assert differences(moved, client.call("PUT", template, 200, schedule, moved).body) == []


def use_make_ups_of_failed_times(client):
    added = client.call("POST", "/job-schedules/{name}", 201, {"name": "fail"}, {"Schedule": "0 0 29 2 *"}).body
    template = "/job-schedules/{name}/{id}/run"
    leap_day = {"name": "fail", "id": added["Id"], "for": "2024-02-29T00:00Z"}
    failed = client.call("POST", template, 202, leap_day).body["Id"]
    client.node.until_status("fail", failed, "Failed")
    again = client.call("POST", template, 202, {**leap_day, "insteadOf": failed}).body["Id"]
    assert again != failed
    client.node.until_status("fail", again, "Failed")
    assert client.node.get(f"/runs/{again}")["ScheduledTimestamp"] == 1709164800000


def use_lists_of_failures(client):
    for job in ("fail", "noisy"):
        run = client.node.trigger(job, "other work than the schedule's")
        client.node.until_status(job, run, "Failed")
        unresolved = client.call("GET", "/runs", 200, {"job": job, "unresolved": "latest"}).body
        assert [row["Id"] for row in unresolved] == [run]

    def failures(parameters):
        entries = client.call("GET", "/attention", 200, parameters).body
        return [entry for entry in entries if entry["Kind"] == "RunFailed"]

    first, *others = failures({})
    assert differences([{"SimilarCount": len(others)}, {"Job": first["Job"]}], failures({"limit": 1})) == []


def use_known_states(client):
    run = {"name": "blocked", "id": client.node.trigger("blocked")}
    outdated = {**run, "wait": 60, "X-SlimFaas-Known-State": "Running/1"}
    assert client.call("GET", "/job/{name}/{id}", 200, outdated).body["Status"] == "Queued"


def use_searches(client):
    """Needs a node on which nothing changes."""
    for alias in ("shop-1", "shop-2", "other"):
        client.call("PUT", "/job-schedules/{name}/{id}", 201, {"name": "greet", "id": alias}, SCHEDULE)
    second = {"offset": 1, "limit": 1, "consistency": "stale"}
    schedules = {"job": "greet", "q": "shop", **second}
    jobs = {"q": "ly", "sort": "name", "from": "2024-03-01", "to": "2024-03-02", **second}
    for template, search, expected in [
        ("/jobs/schedules", schedules, {"Total": 2, "Schedules": [{"Alias": "shop-2"}]}),
        ("/jobs/schedules", {**schedules, "owing": "true"}, {"Total": 0, "Schedules": []}),
        ("/jobs/overview", jobs, {"Total": 2, "Jobs": [{"Name": "yearly"}]}),
    ]:
        page = client.call("GET", template, 200, search)
        assert differences(expected, page.body) == []
        client.call("GET", template, 304, {**search, "If-None-Match": page.headers["ETag"]})
    for alias in ("shop-1", "shop-2", "other"):
        client.call("DELETE", "/job-schedules/{name}/{id}", 204, {"name": "greet", "id": alias})


def use_single_dismissals(client):
    node, reason = client.node, {"Reason": "OPS-143"}
    run = node.trigger("noisy")
    node.until_status("noisy", run, "Failed")
    client.call("POST", "/runs/{id}/dismiss", 200, {"id": run}, reason)
    assert differences(reason, node.get(f"/runs/{run}")["Dismissal"]) == []

    template, schedule = "/job-schedules/{name}/{id}", {"name": "noisy", "id": "leap"}
    client.call("PUT", template, 201, schedule, {"Schedule": "0 0 29 2 *"})
    run = client.call("POST", f"{template}/run", 202, {**schedule, "for": "2024-02-29T00:00Z"}).body["Id"]
    node.until_status("noisy", run, "Failed")
    client.call("POST", f"{template}/dismiss", 200, schedule, reason)
    assert differences(reason, node.get(f"/runs/{run}")["Dismissal"]) == []


def use_former_schedules(client):
    template, schedule = "/job-schedules/{name}/{id}", {"name": "yearly", "id": "moved"}
    client.call("PUT", template, 201, schedule, {"Schedule": "0 0 29 2 *"})
    former = {"for": "2024-03-01T03:00+01:00", "formerSchedule": "0 3 * * *", "formerTimeZone": "Europe/Paris"}
    run = client.call("POST", f"{template}/run", 202, schedule | former).body["Id"]
    assert client.node.get(f"/runs/{run}")["ScheduledTimestamp"] == 1709258400000


def use_room_in_queues(client):
    """Only shown to be accepted: the queues of this node are far from their limits."""
    template, schedule = "/job-schedules/{name}/{id}", {"name": "yearly", "id": "roomy"}
    client.call("PUT", template, 201, schedule, {"Schedule": "0 0 29 2 *"})
    make_up = {**schedule, "for": "2024-02-29T00:00Z", "leaveRoom": "true"}
    run = client.call("POST", f"{template}/run", 202, make_up).body["Id"]
    client.node.until_status("yearly", run, "Succeeded")
    client.call("POST", "/runs/{id}/retry", 202, {"id": run, "leaveRoom": "true"})


def use_patches(client):
    template, schedule = "/job-schedules/{name}/{id}", {"name": "monthly", "id": "patched"}
    created = client.call("PUT", template, 201, schedule, {"Schedule": "@yearly"}).body
    patch = {**SCHEDULE, "Priority": 2, "ConcurrencyKey": "acme", "Parameters": {"CUSTOMER": "17"}}
    patch |= {"NotBefore": "2080-01-01", "NotAfter": "2089-12-31"}
    assert differences({**patch, "Id": created["Id"]}, client.call("PATCH", template, 200, schedule, patch).body) == []
    moved = {"Schedule": "0 1 29 2 *"}
    assert differences(patch | moved, client.call("PATCH", template, 200, schedule, moved).body) == []

    changes = {"job": "monthly", "schedule": "patched"}
    assert {row["Name"] for row in client.call("GET", "/changes", 200, changes).body} == {created["Id"]}
    exported = client.call("GET", "/changes", 200, {**changes, "format": "csv", "allColumns": "true"}).text
    assert exported.splitlines()[1].endswith(",patched")


def use_days(client):
    template, schedule = "/job-schedules/{name}/{id}", {"name": "part", "id": "leap"}
    client.call("PUT", template, 201, schedule, {"Schedule": "0 0 29 2 *"})
    run, _ = (
        client.call("POST", f"{template}/run", 202, {**schedule, "for": f"{year}-02-29"}) for year in (2024, 2020)
    )
    day = {"day": "2024-02-29"}
    for route, job in [("/runs", {"job": "part"}), ("/job/{name}", {"name": "part"})]:
        assert [row["Id"] for row in client.call("GET", route, 200, job | day).body] == [run.body["Id"]]
    for action, more in [("cancel", {}), ("retry", {"reason": "Cancelled"}), ("delete", {"status": "Queued"})]:
        assert client.call("POST", f"/runs/{action}", 200, {"job": "part", **day, **more}).body["Count"] == 1


def use_missing_work(client):
    node, job = client.node, {"job": "owing"}
    first, second = (node.trigger("owing", word, Parameters={"DAY": word}) for word in ("first", "second"))
    for run in (first, second):
        node.until_status("owing", run, "Failed")

    def listed(parameters):
        return [item["Id"] for item in client.call("GET", "/missing", 200, job | parameters).body["Items"]]

    def retried(parameters):
        return client.call("POST", "/missing/retry", 200, job | parameters).body["Started"]

    page = client.call("GET", "/missing", 200, {**job, "limit": 1, "consistency": "stale"}).body
    assert [item["Id"] for item in page["Items"]] == [first]
    assert listed({"after": page["Next"]}) == [second]
    assert retried({"after": page["Next"], "dryRun": "true"}) == 1
    client.call("GET", "/missing", 304, {"If-None-Match": "*"})  # other runs may still change the list

    run = node.get(f"/runs/{first}")
    matching, others = selecting(run)
    matching |= {"to": run["FinishTimestamp"] + DAY_MS, "param": "DAY=first", "item": first}
    assert node.request("PUT", "/job-schedules/owing/leap", {"Schedule": "0 0 29 2 *"}).status == 201
    others |= {"schedule": "leap", "group": "a" * 16, "concurrencyKey": "other", "day": "2024-02-29"}
    for name, value in others.items():
        assert listed({**matching, name: value}) == []
        assert retried({**matching, name: value}) == 0
    assert listed(matching) == [first]
    assert retried({**matching, "includeUnknown": "true"}) == 1
    assert len(node.get(f"/runs/{first}")["Retries"]) == 1

    client.call("POST", "/missing/dismiss", 200, body={"Job": "owing", "Id": second, "Reason": "OPS-144"})
    assert node.get(f"/runs/{second}")["Dismissal"]["Reason"] == "OPS-144"
    assert listed({"item": second}) == []


def use_dismissals_of_notices(client):
    node, notices = client.node, {"Notices": True}
    run = node.trigger("noisy")
    node.until_status("noisy", run, "Failed")
    client.call("POST", "/queues/{name}/dismiss", 204, {"name": "noisy"}, notices)
    client.call("POST", "/runs/{id}/dismiss", 400, {"id": run}, notices)  # only a whole job has notices
    client.call("POST", "/job-schedules/{name}/{id}/dismiss", 400, {"name": "noisy", "id": "leap"}, notices)
    assert "noisy" in jobs_needing_attention(node)


def use_skips(client):
    """Needs the node of `WITH_OUTAGE`."""
    skips = {"job": "report", "from": 1, "consistency": "stale"}
    whole = client.call("GET", "/skips", 200, skips)
    first, second, *_ = whole.body
    client.call("GET", "/skips", 304, {**skips, "If-None-Match": whole.headers["ETag"]})
    page = client.call("GET", "/skips", 200, {**skips, "limit": 1})
    assert page.body == [first]
    assert client.call("GET", "/skips", 200, {**skips, "continue": next_cursor(page)}).body[0] == second
    of_first = client.call("GET", "/skips", 200, {**skips, "schedule": first["Schedule"]}).body
    assert {skip["Schedule"] for skip in of_first} == {first["Schedule"]}
    assert first["Schedule"] in client.call("GET", "/skips", 200, {**skips, "format": "csv"}).text
    assert "Outage" in [entry["Kind"] for entry in client.call("GET", "/attention", 200, {"outage": "true"}).body]


USES = (
    use_searches,
    use_conditional_reads,
    use_groups_and_keys,
    use_pools,
    use_runs,
    use_events,
    use_schedules,
    use_cluster,
    use_trigger_options,
    use_queues,
    use_schedule_options,
    use_history,
    use_run_actions,
    use_archives,
    use_dashboard_and_clock,
    use_backups,
    use_hooks_and_retries,
    use_stored_output,
    use_lists_for_audits,
    use_attention_and_comparisons,
    use_outcomes_and_dismissals,
    use_work_statuses,
    use_dismissals_with_a_result,
    use_aliases,
    use_filters_by_parameter_and_caller,
    use_dismissals_with_a_reason,
    use_starts_and_ends,
    use_make_ups_of_failed_times,
    use_lists_of_failures,
    use_known_states,
    use_single_dismissals,
    use_former_schedules,
    use_room_in_queues,
    use_patches,
    use_days,
    use_missing_work,
    use_dismissals_of_notices,
)
"""In the order in which they run."""


def test_openapi_document_only_grows(tmp_path):
    with single_node(tmp_path / "node") as node:
        served = node.ready().get("/openapi.json")
    assert_only_intended("openapi", breaking_changes(LAST_RELEASE.load("openapi.json"), served))


def test_every_route_works_with_every_parameter_and_field(tmp_path):
    # The triggers override `Image`, so the upgrade step for such jobs applies.
    settings = {"SlimFaas__JobsConfiguration": json.dumps(JOBS), "SlimFaas__Orchestrator": "Process"}
    with single_node(tmp_path / "node", **settings) as node:
        client = ReleasedClient(node.ready())
        for use in USES:
            use(client)
    with open_archive(WITH_OUTAGE, WITH_OUTAGE.unpack(tmp_path / "outage"), **clock_after(WITH_OUTAGE)) as cluster:
        [client.node] = cluster
        use_skips(client)
    assert client.unused() == set()


def metrics_of_plain_node(directory):
    with single_node(directory, SlimFaas__JobsConfiguration=json.dumps(JOBS)) as node:
        run_to_success(node.ready(), "greet")
        assert node.request("POST", "/job-schedules/yearly", SCHEDULE).status == 201
        return metrics(node)


def metrics_with_optional_parts(directory):
    """The metrics of a node with Kubernetes, a webhook, a pool, an archive and a job that catches up."""
    jobs = {
        "Configurations": {"told": {"Image": "example/app:1", "Notify": ["ops"], "CatchUpSeconds": 86_400}},
        "Schedules": {"told": [{"Schedule": "0 0 29 2 *"}]},
        "Webhooks": {"ops": {"UrlVariable": "OPS_URL"}},
        "Pools": {"all": {"Slots": 5}},
    }
    with forbidding_server() as (url, _):
        kubeconfig = write_kubeconfig(directory.with_name("kubeconfig"), url)
        settings = {
            "SlimFaas__JobsConfiguration": json.dumps(jobs),
            "OPS_URL": url,
            "SlimFaas__Orchestrator": "Kubernetes",
            "SlimFaas__TrustedNetworks": "127.0.0.0/8",
        }
        with single_node(directory, KUBECONFIG=kubeconfig, **settings) as node:
            until_healthy(node)
            node.until(lambda: "slimfaas_jobs_kubernetes_request_seconds" in metrics(node), "a request to Kubernetes")
            report = ("PUT", "/archives/9f86d081884c7d65", {"Through": 1})
            node.until(lambda: node.request(*report).status == 200, "an archive's report to be accepted")
            return metrics(node)


def keeps_kind_and_labels(released, family):
    if family is None or family.type != released["kind"] or not family.samples:
        return False
    return all(sample.labels.keys() >= set(released["labels"]) for sample in family.samples)


@pytest.mark.slow
def test_metrics_keep_their_kinds_and_labels(tmp_path):
    families = {
        "page": metrics_of_plain_node(tmp_path / "plain"),
        "documents": metrics_with_optional_parts(tmp_path / "optional"),
    }
    broken = [
        name
        for name, released in LAST_RELEASE.load("metrics.json").items()
        if not keeps_kind_and_labels(released, families[released["in"]].get(name))
    ]
    assert_only_intended("metrics", broken)
    outcomes = families["page"]["slimfaas_jobs_outcomes_total"].samples
    assert ("greet", "Succeeded") in {
        (each.labels["definition"], each.labels["outcome"]) for each in outcomes if each.value
    }
