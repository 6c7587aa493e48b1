"""Requests with `ifVersion` act only on what their caller has read."""

import json
from ipaddress import ip_network

import pytest
from msgspec.structs import replace

from slimjobs.core.decide.commands import Dismissal, Replacement
from slimjobs.core.machine.inputs import Now
from slimjobs.core.node.clock import SystemClock
from slimjobs.core.node.history.api import HistoryUnavailable
from slimjobs.eventlog.events.definitions import Definition, Visibility
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.http.context import ApiSettings
from slimjobs.http.routes.missing import dismissing, retrying
from slimjobs.projections.work import failed_run_folds
from slimjobs.projections.work.failed_runs import FailedRuns
from tests.http.support.client import Client, running
from tests.http.support.live_node import node_with_history
from tests.http.support.runs import in_status, started, trigger, until

pytestmark = pytest.mark.slow

DEFINITIONS = {
    "default": Definition(image="c:1", number_parallel_job=2),
    "pay": Definition(image="a:1", backoff_limit=0, number_parallel_job=3, ttl_seconds_after_finished=600),
    "days": Definition(image="a:1", backoff_limit=0, number_parallel_job=3, catch_up_seconds=3600),
    "all": Definition(group_of=("pay",)),
    "open": Definition(image="a:1", visibility=Visibility.PUBLIC),
}
SCHEDULE = "/job-schedules/open/acme"


class StoppableClock(SystemClock):
    stopped_at = None

    def now(self):
        now = super().now()
        return now if self.stopped_at is None else Now(self.stopped_at, now.monotonic_ns)


class Service:
    def __init__(self, node, client, orchestrator):
        self.node = node
        self.client = client
        self._orchestrator = orchestrator

    async def send(self, method, target, body=None):
        return await self.client.request(method, target, b"" if body is None else json.dumps(body).encode())

    async def read(self, target):
        return (await self.client.get(target)).json

    async def end(self, run, exit_code):
        await in_status(self.client, run, "Running")
        self._orchestrator.end(parse_run_id(run), exit_code)
        await in_status(self.client, run, "Failed" if exit_code else "Succeeded")
        return run

    async def fail(self, *texts, job="pay"):
        return [await self.end(await trigger(self.client, job, {"Args": [text]}), 1) for text in texts]

    async def version(self, target="/missing?job=pay&withVersion", method="GET"):
        """Returns once later records cannot have the time of the read."""
        version = (await self.send(method, target)).json["Version"]
        await until(self.client, "/health", lambda _: SystemClock().now().wall_ms > int(version.split("-")[0]))
        return version

    async def missing(self, job="pay"):
        return [item["Run"] for item in (await self.read(f"/missing?job={job}"))["Items"]]

    async def dismissals(self):
        return [each for each in await self.read("/changes") if "Dismissed" in each["Action"]]


@pytest.fixture
async def clock():
    return StoppableClock()


@pytest.fixture
async def service(tmp_path, orchestrator, clock):
    async with (
        node_with_history(tmp_path / "data", DEFINITIONS.items(), orchestrator, clock) as node,
        running(node, ApiSettings(trusted_networks=(ip_network("127.0.0.1/32"),))) as client,
    ):
        yield Service(node, client, orchestrator)


RESTRICTIONS = pytest.mark.parametrize(
    ("key", "setting", "ending", "body"),
    [
        ("Pause", ("POST", "/queues/pay/pause"), ("POST", "/queues/pay/resume"), {}),
        ("Pause", ("POST", "/pools/all/pause"), ("POST", "/pools/all/resume"), {}),
        ("Limit", ("PUT", "/queues/pay/limit"), ("DELETE", "/queues/pay/limit"), {"Limit": 1}),
    ],
    ids=["pause", "pool", "limit"],
)


@RESTRICTIONS
async def test_restriction_of_a_colleague_is_neither_replaced_nor_ended_unseen(service, key, setting, ending, body):
    theirs = (await service.send(*setting, body | {"Reason": "theirs"})).json[key]
    for (method, path), mine in ((setting, body | {"Reason": "mine"}), (ending, None)):
        refused = await service.send(method, f"{path}?ifVersion=none", mine)
        assert refused.status == 412
        assert refused.json["detail"].endswith(": theirs")
        assert refused.json["Version"] == theirs["Version"]
    assert [each["Version"] for each in await service.read("/attention")] == [theirs["Version"]]
    assert (await service.send(ending[0], f"{ending[1]}?ifVersion={theirs['Version']}")).json[key] is None


@RESTRICTIONS
async def test_second_copy_of_a_restriction_succeeds(service, key, setting, ending, body):
    first, second = [await service.send(setting[0], f"{setting[1]}?ifVersion=none", body) for _ in range(2)]
    assert (second.status, second.json) == (200, first.json)
    target = f"{ending[1]}?ifVersion={first.json[key]['Version']}"
    assert [(await service.send(ending[0], target)).status for _ in range(2)] == [200, 200]


@pytest.mark.parametrize(
    ("method", "action", "body"),
    [
        ("PATCH", "", {"Schedule": "0 5 * * *"}),
        ("PUT", "", {"Schedule": "0 5 * * *"}),
        ("POST", "/pause", None),
        ("DELETE", "", None),
    ],
)
async def test_edit_of_a_colleague_stops_each_change_of_a_schedule(service, method, action, body):
    read = (await service.send("PUT", f"{SCHEDULE}?ifVersion=none", {"Schedule": "0 2 * * *"})).json
    theirs = (await service.send("PATCH", SCHEDULE, {"Schedule": "0 2 * * 1-5"})).json
    refused = await service.send(method, f"{SCHEDULE}{action}?ifVersion={read['Version']}", body)
    assert (refused.status, refused.json["Version"]) == (412, theirs["Version"])
    assert (await service.read(SCHEDULE))["Version"] == theirs["Version"]
    assert (await service.read("/jobs/schedules"))["Schedules"][0]["Version"] == theirs["Version"]
    statuses = [
        (await service.send(method, f"{SCHEDULE}{action}?ifVersion={theirs['Version']}", body)).status for _ in range(2)
    ]
    assert statuses == ([204, 404] if method == "DELETE" else [200, 200])


async def test_schedule_that_was_read_can_be_sent_back_but_does_not_revive_a_removed_one(service):
    await service.send("PUT", SCHEDULE, {"Schedule": "0 2 * * *"})
    read = await service.read(SCHEDULE)
    assert (await service.send("PUT", f"{SCHEDULE}?ifVersion={read['Version']}", read)).status == 200
    await service.send("DELETE", SCHEDULE)
    refused = await service.send("PUT", f"{SCHEDULE}?ifVersion={read['Version']}", read)
    assert (refused.status, refused.json["Version"]) == (412, "none")


async def test_version_tells_nothing_of_hidden_values(service):
    outsider = Client(service.client.port, service.client.stop, validated=True, address="127.0.0.9")
    own, seen = [], []
    for secret in ("one", "two"):
        body = {"Schedule": "0 2 * * *", "Environments": [{"name": "KEY", "value": secret}]}
        added = (await service.send("PUT", SCHEDULE, body)).json
        own.append(added["Version"])
        seen.append((await outsider.get(f"/job-schedules/open/{added['Id']}")).json["Version"])
    assert own[0] != own[1]
    assert seen[0] == seen[1]
    answers = [await outsider.delete(f"/job-schedules/open/{added['Id']}?ifVersion={each}") for each in own]
    assert [each.status for each in answers] == [403, 403]
    await service.send("POST", "/queues/open/pause", {"Reason": "secret"})
    assert (await outsider.get("/jobs/status?job=open")).json["Definitions"][0]["Pause"]["Version"] == ""
    assert not any("Version" in each for each in (await outsider.get("/attention")).json)


async def test_unchanged_list_is_dismissed_at_once_and_only_once(service):
    await service.fail("a", "b", "c")
    target = f"/queues/pay/dismiss?ifVersion={await service.version()}"
    assert [(await service.client.post(target)).json["Count"] for _ in range(2)] == [3, 0]
    assert len(await service.dismissals()) == 1


@pytest.mark.parametrize("job", ["pay", "undefined"])
async def test_failure_after_the_read_stays_also_when_the_request_is_repeated(service, job):
    seen = await service.fail("a", "b", "c", job=job)
    target = f"/queues/{job}/dismiss?ifVersion={await service.version(f'/missing?job={job}&withVersion')}"
    later = await service.fail("d", job=job)
    answers = [(await service.client.post(target, {"Reason": "OPS-1"})).json for _ in range(2)]
    assert [(each["Count"], each["Left"]) for each in answers] == [(3, 1), (0, 1)]
    assert await service.missing(job) == later
    assert [(await service.read(f"/runs/{run}"))["Dismissal"]["Reason"] for run in seen] == ["OPS-1"] * 3


async def test_failure_just_before_the_decision_stays(service, monkeypatch):
    await service.fail("a")
    version = await service.version()
    real, later = service.node.command, []

    async def overtaken(*arguments):
        monkeypatch.setattr(service.node, "command", real)
        later.extend(await service.fail("b"))
        return await real(*arguments)

    monkeypatch.setattr(service.node, "command", overtaken)
    assert (await service.client.post(f"/queues/pay/dismiss?ifVersion={version}")).json["Count"] == 1
    assert await service.missing() == later


async def test_work_that_keeps_failing_is_dismissed_in_parts(service, monkeypatch):
    monkeypatch.setattr(dismissing, "MAX_SINGLE_DISMISSALS", 2)
    await service.fail("a", "b", "c")
    target = f"/queues/pay/dismiss?ifVersion={await service.version()}"
    answers, later = [], []
    for text in "xy":
        await service.fail("c")
        later += await service.fail(text)
        answers.append((await service.client.post(target)).json)
    assert [(each["Count"], each["HasMore"]) for each in answers] == [(2, True), (1, False)]
    assert await service.missing() == later


@pytest.mark.parametrize("route", ["/runs/{run}/dismiss", "/missing/dismiss", "/queues/pay/dismiss"])
async def test_work_that_was_done_meanwhile_is_not_recorded_as_dismissed(service, route):
    [run] = await service.fail("a")
    version = await service.version(f"/missing?job=pay&item={run}&withVersion")
    await service.end((await service.client.post(f"/runs/{run}/retry")).json["Id"], 0)
    body = {"Job": "pay", "Id": run} if route == "/missing/dismiss" else {}
    assert (await service.client.post(f"{route.format(run=run)}?ifVersion={version}", body)).json["Count"] == 0
    assert await service.dismissals() == []


async def test_dismissal_that_loses_the_history_halfway_is_no_refusal(service, monkeypatch):
    await service.fail("a", "b")
    target = f"/queues/pay/dismiss?ifVersion={await service.version()}"
    await service.fail("c")
    real = dismissing.send_dismissal

    async def unavailable(*_):
        raise HistoryUnavailable("busy")

    async def once(*arguments):
        monkeypatch.setattr(dismissing, "send_dismissal", unavailable)
        return await real(*arguments)

    monkeypatch.setattr(dismissing, "send_dismissal", once)
    assert [(await service.client.post(target)).status for _ in range(2)] == [504, 503]
    assert len(await service.missing()) == 2


async def failure_that_is_no_item(service, kind):
    """Another run stands for it in the list: its failed retry, or its group. Also returns the run to retry."""
    if kind == "retried":
        [run] = await service.fail("a")
        return run, await service.end((await service.client.post(f"/runs/{run}/retry")).json["Id"], 1)
    group = await trigger(service.client, "all", {"Items": [{"Args": ["a"]}]})
    [item] = await service.read("/runs?job=pay")
    await service.end(item["Id"], 1)
    await in_status(service.client, group, "Failed")
    return item["Id"], item["Id"]


@pytest.mark.parametrize("kind", ["retried", "of a group"])
@pytest.mark.parametrize("is_done", [False, True])
async def test_dismissal_of_a_failure_that_is_no_item_says_what_it_has_done(service, kind, is_done):
    run, last = await failure_that_is_no_item(service, kind)
    target = f"/runs/{run}/dismiss?ifVersion={await service.version(f'/missing?job=pay&id={run}&withVersion')}"
    if is_done:
        await service.end((await service.client.post(f"/runs/{last}/retry")).json["Id"], 0)
    assert [(await service.client.post(target)).json["Count"] for _ in range(2)] == [not is_done, 0]
    assert len(await service.dismissals()) == (not is_done)


async def test_dismissal_in_parts_does_not_unpack_the_list_for_each_item(service, monkeypatch):
    real = FailedRuns.entries
    passes = []
    monkeypatch.setattr(FailedRuns, "entries", lambda *arguments: passes.append(1) or real(*arguments))
    counts = []
    for texts in ("a", "bcdefghi"):
        await service.fail(*texts)
        target = f"/queues/pay/dismiss?ifVersion={await service.version()}"
        await service.fail(f"after {texts}")
        passes.clear()
        assert (await service.client.post(target)).json["Left"] == 1
        counts.append(len(passes))
    assert counts[0] == counts[1]


@pytest.mark.parametrize("route", ["/queues/pay/dismiss?", "/missing/retry?job=pay&", "/runs/retry?job=pay&"])
async def test_more_items_from_before_the_read_are_refused(service, monkeypatch, route):
    monkeypatch.setattr(retrying, "MAX_REPETITIONS", 1)  # no single part has too many
    failed = await service.fail("a", "b")
    version = (await service.version()).replace("-2", "-1", 1)
    assert (await service.client.post(f"{route}ifVersion={version}")).status == 412
    assert await service.missing() == failed
    assert len(await service.read("/runs")) == 2


async def unfinished_runs(service, clock, job):
    """Two of them. The clock stands still, so their failures will have the time of any version that is read."""
    clock.stopped_at = clock.now().wall_ms
    if job != "days":
        return [await started(service.client, job, {"Args": [text]}) for text in "ab"]
    await service.send("PUT", "/job-schedules/days/acme", {"Schedule": "* * * * *"})
    for count in (1, 2):
        clock.stopped_at += 60_000
        await trigger(service.client, "open")  # wakes the leader
        await until(service.client, "/runs?job=days", lambda runs, count=count: len(runs.json) == count)
    return [each["Id"] for each in await service.read("/runs?job=days")]


@pytest.mark.parametrize(
    ("job", "route"),
    [
        ("pay", "/queues/pay/dismiss?"),
        ("undefined", "/queues/undefined/dismiss?"),
        ("days", "/queues/days/dismiss?"),
        ("days", "/job-schedules/days/acme/dismiss?"),
        ("pay", "/missing/retry?job=pay&"),
        ("days", "/missing/retry?job=days&"),
    ],
)
async def test_unseen_item_does_not_pass_for_one_that_has_left(service, clock, job, route):
    seen, unseen = await unfinished_runs(service, clock, job)
    await service.end(seen, 1)
    page = await service.read(f"/missing?job={job}&withVersion")
    await service.send("POST", "/missing/dismiss", {"Job": job, "Id": page["Items"][0]["Id"]})
    await service.end(unseen, 1)
    assert (await service.client.post(f"{route}ifVersion={page['Version']}")).status == 412
    again = await service.read(f"/missing?job={job}&withVersion")
    assert [(each["Run"], each["State"]) for each in again["Items"]] == [(unseen, "Missing")]
    done = (await service.client.post(f"{route}ifVersion={again['Version']}")).json
    assert done["Started" if "retry" in route else "Count"] == 1


async def test_later_part_of_a_dismissal_spares_an_unseen_item(service, monkeypatch):
    monkeypatch.setattr(dismissing, "MAX_SINGLE_DISMISSALS", 1)
    unseen = await started(service.client, "pay", {"Args": ["c"]})
    await service.fail("a", "b")
    page = await service.read("/missing?job=pay&withVersion")
    target = f"/queues/pay/dismiss?ifVersion={await service.version()}"
    await service.fail("d")
    assert (await service.client.post(target)).json["HasMore"]
    real = failed_run_folds.new_entry
    at = int(page["Version"].split("-")[0])
    monkeypatch.setattr(failed_run_folds, "new_entry", lambda work, run, _, age: real(work, run, at, age))
    await service.end(unseen, 1)  # as if it had waited for a newer run
    assert (await service.client.post(target)).status == 412
    assert unseen in await service.missing()


@pytest.mark.parametrize(
    ("read", "route"),
    [
        (("/missing?job=pay&withVersion", "GET"), "/missing/retry"),
        (("/runs/retry?job=pay&dryRun&withVersion", "POST"), "/runs/retry"),
    ],
)
async def test_retry_starts_only_what_was_seen_and_only_once(service, read, route):
    [seen] = await service.fail("a")
    unfinished = await started(service.client, "pay", {"Args": ["b"]})
    target = f"{route}?job=pay&ifVersion={await service.version(*read)}"
    await service.end(unfinished, 1)
    await service.fail("c")
    await service.client.post(target)
    [retry] = [each for each in await service.read("/runs") if each["RetryOf"]]
    assert retry["RetryOf"] == seen
    await service.end(retry["Id"], 1)
    assert (await service.client.post(target)).status == 200
    assert len(await service.read("/runs")) == 4


async def test_deletion_spares_runs_that_have_failed_since_the_dry_run(service):
    await service.fail("a")
    unfinished = await started(service.client, "pay")
    version = await service.version("/runs/delete?status=Failed&dryRun&withVersion", "POST")
    await service.end(unfinished, 1)
    assert (await service.client.post(f"/runs/delete?status=Failed&ifVersion={version}")).json == {"Count": 1}
    assert [each["Id"] for each in await service.read("/job/pay")] == [unfinished]


async def test_second_copy_of_a_cancellation_spares_the_run_that_got_the_slot(service):
    await started(service.client, "open")
    queued = await trigger(service.client, "open")
    version = await service.version("/runs/cancel?status=Running&dryRun&withVersion", "POST")
    target = f"/runs/cancel?status=Running&ifVersion={version}"
    assert (await service.client.post(target)).json == {"Count": 1}
    await in_status(service.client, queued, "Running")
    assert (await service.client.post(target)).json == {"Count": 0}


@pytest.mark.parametrize("route", ["/runs/{run}/dismiss", "/queues/pay/dismiss", "/queues/pay/pause"])
async def test_command_that_is_forwarded_twice_blames_nobody(service, monkeypatch, route):
    [run] = await service.fail("a")
    version = "none" if route.endswith("pause") else await service.version()
    real = service.node.command

    async def twice(command, *arguments):
        assert isinstance(command, Dismissal | Replacement)
        await real(command, *arguments)
        return await real(replace(command, repeated=True), *arguments)

    monkeypatch.setattr(service.node, "command", twice)
    response = await service.client.post(f"{route.format(run=run)}?ifVersion={version}")
    assert response.status == (200 if version == "none" else 504)
    assert len(await service.dismissals()) == (version != "none")


@pytest.mark.parametrize(
    ("target", "body"),
    [
        ("/queues/pay/pause?ifVersion=", {}),
        ("/queues/pay/pause?ifVersion=1-1", {}),
        ("/queues/pay/dismiss?ifVersion=", {}),
        ("/queues/pay/dismiss?ifVersion=none", {}),
        ("/queues/pay/dismiss?ifVersion=1-1", {"Notices": True}),
    ],
)
async def test_unusable_condition_is_refused(service, target, body):
    refused = await service.client.post(target, body)
    assert refused.status == 400
    assert "ifVersion" in refused.json["detail"]
