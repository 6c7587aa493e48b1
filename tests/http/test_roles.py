"""What roles may override, whose runs are whose, and the role of an address."""

import h11
import msgspec
import pytest
import trio

from slimjobs.core.decide.commands import Configure, DeclaredDefinition
from slimjobs.core.node.access import tokens
from slimjobs.eventlog.events.definitions import Definition, Overrides, Source, Visibility
from slimjobs.eventlog.events.roles import Role
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.projections.runs import listing
from tests.http.support.event_client import open_event_stream
from tests.http.support.live_node import node_with_history
from tests.http.support.roles import TrustRecorder, signed_in, write_tokens
from tests.http.support.runs import in_status, started, trigger, until

DEFINITIONS = {
    "default": Definition(image="a:1"),
    "smoke": Definition(image="a:1", on_failure=("deploy-undo",)),
    "deploy-undo": Definition(image="a:1"),
    "deploy-web": Definition(image="a:1", allowed_overrides=("Args", "Environments"), number_parallel_job=10),
    "deployer": Definition(image="a:1"),
    "open": Definition(image="a:1", visibility=Visibility.PUBLIC),
}
ARGS = {"Args": ["1"]}
UNSAFE = {"Environments": [{"name": "BASH_ENV", "value": "x"}]}
YEARLY = {"Schedule": "0 0 29 2 *"}
TRACE = {"traceparent": f"00-{'a' * 32}-{'b' * 16}-01"}


@pytest.fixture
def orchestrator():
    return TrustRecorder()


@pytest.fixture
async def node(tmp_path, orchestrator):
    async with node_with_history(tmp_path / "data", DEFINITIONS.items(), orchestrator) as running:
        yield running


@pytest.fixture
async def clients(node, tmp_path):
    async with signed_in(node, tmp_path) as signed:
        yield signed


async def configure(node, changes, schedules=None):
    declared = {name: DeclaredDefinition(each, Source.CONFIGURATION) for name, each in (DEFINITIONS | changes).items()}
    await node.command(Configure(declared, schedules or {}))


async def fail(clients, orchestrator, run):
    await in_status(clients.admin, run, "Running")
    orchestrator.end(parse_run_id(run), 1)
    return await in_status(clients.admin, run, "Failed")


async def ids(client, target):
    return [run["Id"] for run in (await client.get(target)).json]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "target", ["/job/open/{}", "/runs/{}", "/events?from=1", "/changes", "/jobs/status", "/attention"]
)
async def test_reason_of_a_pause_is_shown_to_roles_only(clients, target):
    assert (await clients.operate_all.post("/queues/open/pause", {"Reason": "disk swap"})).status == 200
    target = target.format(await trigger(clients.admin, "open"))
    assert b"disk swap" in (await clients.operate_all.get(target)).body
    external = await clients.proxy.get(target)
    assert (external.status, b"disk swap" in external.body) == (200, False)


async def test_whoami_and_the_actor_have_the_role(clients):
    shown = (await clients.trigger.get("/whoami")).json
    assert (shown["Internal"], shown["Role"], shown["Jobs"]) == (True, "trigger", ["deploy-*", "smoke"])
    assert (await clients.address.get("/whoami")).json["Role"] == "admin"
    caller = (await clients.admin.get(f"/runs/{await trigger(clients.trigger, 'smoke')}")).json["Caller"]
    assert (caller["Kind"], caller["User"], caller["Role"]) == ("Internal", "trigger", "trigger")


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("job", "overrides", "is_allowed"),
    [
        ("smoke", {}, True),
        ("smoke", ARGS, False),
        ("smoke", {"Environments": [{"name": "TZ", "value": "UTC"}]}, False),
        ("deploy-web", ARGS, True),
        ("deploy-web", UNSAFE, False),
        ("deploy-web", {"BackoffLimit": 3}, False),
        ("open", ARGS, True),
        ("open", UNSAFE, False),
    ],
)
async def test_override_rules_hold_on_every_way_to_a_run(clients, orchestrator, job, overrides, is_allowed):
    await fail(clients, orchestrator, run := await trigger(clients.admin, job, overrides))
    await clients.admin.post(f"/runs/{run}/dismiss")  # a role may repeat any input that is listed as missing
    for target, body in {
        f"/job/{job}": overrides,
        f"/dry-run/{job}": overrides,
        "/jobs": [{"Name": job, **overrides}],
        f"/job-schedules/{job}": YEARLY | overrides,
        f"/runs/{run}/retry?skipRetried=false": b"",
        f"/runs/retry?id={run}&includeRetried=true": b"",
    }.items():
        response = await clients.operate_all.post(target, body, headers=TRACE)
        assert response.status in ((200, 201, 202) if is_allowed else (403,)), (target, response.body)
        assert is_allowed or "the right 'admin'" in response.json["detail"]


async def test_operator_retries_follow_ups_and_runs_of_declared_schedules(clients, node, orchestrator):
    await configure(node, {}, {"smoke": (Plan("0 0 29 2 *", "UTC", Overrides(("nightly",))),)})
    [schedule] = await ids(clients.operate, "/job-schedules/smoke")
    run = (await clients.operate.post(f"/job-schedules/smoke/{schedule}/run")).json["Id"]
    [follow_up] = (await fail(clients, orchestrator, run))["FollowUps"]
    await fail(clients, orchestrator, follow_up["Id"])
    for each in (follow_up["Id"], run):
        await in_status(clients.operate, (await clients.operate.post(f"/runs/{each}/retry")).json["Id"], "Running")
    assert not orchestrator.untrusted


@pytest.mark.slow
async def test_input_of_a_role_stays_untrusted_when_an_administrator_repeats_it(clients, node, orchestrator):
    await started(clients.admin, "deploy-web", ARGS)
    await in_status(clients.admin, (await clients.trigger.post("/job/smoke", headers=TRACE)).json["Id"], "Running")
    with_input = [await started(clients.trigger, "deploy-web", ARGS), await started(clients.trigger, "deploy-web/path")]
    await fail(clients, orchestrator, with_input[0])
    schedule = (await clients.operate.post("/job-schedules/deploy-web", YEARLY | ARGS)).json["Id"]
    repetitions = f"/runs/{with_input[0]}/retry?skipRetried=false", f"/job-schedules/deploy-web/{schedule}/run"
    for target in repetitions:
        with_input.append((await clients.admin.post(target)).json["Id"])
        await in_status(clients.admin, with_input[-1], "Running")
    assert orchestrator.untrusted == set(with_input)

    await configure(node, {"deploy-web": msgspec.structs.replace(DEFINITIONS["deploy-web"], allowed_overrides=None)})
    assert [(await clients.admin.post(target)).status for target in repetitions] == [403, 403]
    assert schedule in " ".join((await clients.admin.get("/jobs/status")).json["Problems"])


@pytest.mark.slow
async def test_trigger_role_has_only_its_own_runs_and_keys(clients, orchestrator):
    async def keyed(client):
        return (await client.post("/job/deploy-undo", headers={"idempotency-key": "k"})).json["Id"]

    others = [
        await trigger(clients.operate, "deploy-undo"),
        await keyed(clients.admin),
        await keyed(clients.other_trigger),
    ]
    await fail(clients, orchestrator, others[0])
    own = await keyed(clients.trigger)
    assert await keyed(clients.trigger) == own
    for target in (
        "/runs",
        "/runs?format=csv",
        "/job/deploy-undo",
        "/jobs/status",
        f"/runs/{own}",
        f"/job/deploy-undo/{own}",
    ):
        text = (await clients.trigger.get(target)).body.decode()
        assert [run for run in (*others, own) if run in text] == [own], target
    for run in others:
        for target in (f"/runs/{run}", f"/runs/{run}/logs", f"/job/deploy-undo/{run}", f"/job/deploy-undo/{run}/logs"):
            assert (await clients.trigger.get(target)).status == 404, target
        assert (await clients.trigger.post(f"/runs/{run}/cancel")).status == 404
    assert (await clients.trigger.post(f"/runs/{own}/cancel")).status == 200
    assert (await clients.trigger.post("/job/deploy-undo?wait=0.01")).json["Status"] == "Queued"


async def test_search_for_own_runs_is_bounded_for_each_page(clients, monkeypatch):
    monkeypatch.setattr(listing, "MAX_SEARCHED_ROWS", 2)
    await clients.admin.post("/jobs", [{"Name": "smoke"}] * 3)
    own = await trigger(clients.trigger, "smoke")
    first = await clients.trigger.get("/job/smoke")
    assert first.json == []
    assert await ids(clients.trigger, first.headers["link"][1:].partition(">")[0]) == [own]


async def test_pattern_does_not_reach_default_or_the_names_of_other_jobs(clients):
    for target, body in (("/job/deploy-er", {}), ("/job-schedules/deploy-er", YEARLY)):
        assert "for job 'default'" in (await clients.operate.post(target, body)).json["detail"]
        assert (await clients.operate_all.post(target, body)).status in (201, 202)
    for method, target in (("POST", "/queues/deploy-er/pause"), ("GET", "/job/deploy-_er")):
        assert b"deployer" in (await clients.admin.request(method, target)).body
        assert b"deployer" not in (await clients.operate.request(method, target)).body


async def test_reader_gets_everything_about_its_private_jobs(clients, orchestrator):
    await fail(clients, orchestrator, await trigger(clients.admin, "deploy-web"))
    await clients.operate.post("/queues/deploy-web/pause", {"Reason": "maintenance"})
    for target in (
        "/runs",
        "/stats",
        "/stats?step=1m",
        "/changes",
        "/attention",
        "/jobs/recent",
        "/events",
        "/metrics",
        "/status-jobs",
    ):
        assert b"deploy-web" in (await clients.read.get(target)).body, target
    assert [each["Kind"] for each in (await clients.proxy.get("/attention")).json] == ["FailuresUnknown"]
    assert b"maintenance" in (await clients.read.get("/jobs/status")).body
    assert b"slimfaas_jobs_ready" not in (await clients.read.get("/metrics")).body
    assert b"slimfaas_jobs_ready" in (await clients.operate_all.get("/metrics")).body
    assert all(change["Job"] for change in (await clients.operate_all.get("/changes")).json)
    assert (await clients.operate.post("/runs/cancel?caller=admin")).status == 403


async def test_address_has_the_internal_role_and_keeps_public_jobs(node, tmp_path):
    async with signed_in(node, tmp_path, Role.READ) as clients:
        run = await trigger(clients.trigger, "smoke")
        assert await ids(clients.address, "/job/smoke") == [run]
        assert "needs the right 'trigger'" in (await clients.address.post("/job/smoke")).json["detail"]
        assert (await clients.address.post(f"/runs/{run}/cancel")).status == 404
        assert (await clients.address.get("/cluster", {"authorization": "Bearer wrong"})).status == 403
        assert (await clients.admin.get("/cluster")).status == 200
        assert (await clients.address.post("/job/open")).status == 202
        assert (await clients.address.post("/job/open", UNSAFE)).status == 403


async def test_change_of_a_role_ends_its_streams(clients, tmp_path, nursery, monkeypatch):
    monkeypatch.setattr(tokens, "POLL_SECONDS", 0.01)
    nursery.start_soon(clients.tokens.reload_forever, lambda _: None)
    async with open_event_stream(clients.address, "/events?job=smoke", clients.read.headers) as stream:
        write_tokens(tmp_path / "tokens", read="read deploy-*")
        with pytest.raises((h11.RemoteProtocolError, trio.BrokenResourceError)):
            await stream.event()
    assert (await clients.read.get("/events?job=smoke")).status == 403


async def test_hidden_run_is_not_denied_and_looks_like_a_missing_one(clients):
    hidden, missing = await trigger(clients.admin, "smoke"), "a" * 16
    for path in ("/runs/{}", "/runs/{}/logs", "/job/smoke/{}", "/job/smoke/{}/logs"):
        first, second = [
            (await clients.trigger.get(path.format(run))).json["detail"].replace(run, "ID") for run in (hidden, missing)
        ]
        assert first == second
        assert "no run ID that this caller may see" in first
        assert "may see" not in (await clients.operate_all.get(path.format(missing))).json["detail"]


@pytest.mark.slow
async def test_tail_shows_each_caller_what_the_routes_of_single_runs_do(clients, node, orchestrator):
    orchestrator.written = b"it broke\n"
    of_jobs = [await trigger(clients.admin, job) for job in ("smoke", "deployer", "open")]
    runs = [*of_jobs, await trigger(clients.trigger, "deploy-web")]
    for run in runs:
        await fail(clients, orchestrator, run)
    [follow_up] = await ids(clients.admin, "/runs?job=deploy-undo")
    await fail(clients, orchestrator, follow_up)
    await until(clients.admin, "/runs?tail=1", lambda listed: all("Output" in run for run in listed.json))
    await configure(node, {"deployer": DEFINITIONS["open"]})
    assert (await clients.admin.delete(f"/job/smoke/{runs[0]}")).status in (200, 202)

    seen = {}
    for name in ("admin", "read", "trigger", "other_trigger", "operate", "operate_all", "proxy"):
        client, expected = getattr(clients, name), {}
        for run in (*runs, follow_up):
            detail, output = await client.get(f"/runs/{run}"), await client.get(f"/runs/{run}/logs")
            if detail.status == 200:
                [cause] = [each["Detail"] for each in detail.json["Events"] if each["Type"] == "RunFailed"]
                expected[run] = cause, output.body.decode() if output.status == 200 else None, detail.json["Parent"]
        listed = (await client.get("/runs?tail=1")).json
        assert {run["Id"]: (run["Failure"], run.get("Output"), run.get("Parent", "")) for run in listed} == expected
        seen[name] = len(listed), sum("Parent" in run for run in listed)
    assert seen == {
        "admin": (5, 1),
        "read": (3, 0),
        "trigger": (1, 0),
        "other_trigger": (0, 0),
        "operate": (3, 0),
        "operate_all": (5, 0),
        "proxy": (1, 0),
    }
