"""`slimjobs cluster`, and clients that know several nodes: the commands are processes, and REST is real."""

from __future__ import annotations

import json
import subprocess
from collections.abc import AsyncIterator
from functools import partial

import msgspec
import pytest
import trio

from slimjobs.client import Client, RequestRefused, ResponseLost, ServiceUnreachable
from slimjobs.core.decide.commands import RemoveMember, TransferLeadership
from slimjobs.core.decide.errors import NotPossible, OutcomeUnknown, Unavailable
from slimjobs.core.machine.requests.queries import MemberRole
from slimjobs.deploy.cli.client import connect
from slimjobs.http.context import ApiSettings
from slimjobs.projections.history.views import HistoryCondition
from tests.client.support.scripted import from_node
from tests.http.support.client import LOOPBACK, running
from tests.http.support.memory_service import CLUSTER, MemoryService, member
from tests.support.nodes import slimjobs
from tests.support.ports import free_ports

CLOSED_URL, OTHER_CLOSED_URL = (f"http://127.0.0.1:{port}" for port in free_ports(2))
INTERNAL = ApiSettings(trusted_networks=LOOPBACK)


@pytest.fixture
def service() -> MemoryService:
    return MemoryService()


@pytest.fixture
async def url(service: MemoryService) -> AsyncIterator[str]:
    async with running(service, INTERNAL) as client:
        yield f"http://127.0.0.1:{client.port}"


async def run_command(url: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run a client command, while its service runs in this process."""
    return await trio.to_thread.run_sync(lambda: slimjobs(*arguments, SLIMJOBS_URL=url))


async def request(client: Client, method: str, path: str, **headers: str) -> int:
    sent = {name.replace("_", "-"): value for name, value in headers.items()}
    response = await trio.to_thread.run_sync(lambda: client.request(method, path, None, sent))
    return response.status


# status ---------------------------------------------------------------------------------------------------------------


async def test_status_marks_the_leader(url: str) -> None:
    result = await run_command(url, "cluster", "status")
    assert (result.returncode, result.stderr) == (0, "")
    lines = [line.split() for line in result.stdout.splitlines() if line.strip(" ─")]
    assert lines == [
        ["cluster", "c1,", "term", "3,", "led", "by", "a"],
        ["NAME", "ROLE", "VOTER", "INDEX", "LAG", "LAST", "CONTACT", "VERSION", "CHECKPOINT", "ADDRESS", "HISTORY"],
        ["a", "*", "Leader", "yes", "7", "0", "0.1.0", "5", "c0ffee", "a.jobs:3262", "Complete"],
        ["b", "Follower", "yes", "7", "0", "20", "ms", "ago", "0.1.0", "5", "c0ffee", "b.jobs:3262", "Complete"],
        ["c", "Follower", "yes", "4", "3", "20", "ms", "ago", "0.1.0", "5", "c0ffee", "c.jobs:3262", "Complete"],
    ]


@pytest.mark.slow
async def test_status_json_equals_the_response(service: MemoryService, url: str) -> None:
    result = await run_command(url, "cluster", "status", "--json")
    shown = json.loads(result.stdout)
    assert (shown["ClusterId"], shown["Leader"], [row["Name"] for row in shown["Members"]]) == ("c1", "a", [*"abc"])
    service.cluster = msgspec.structs.replace(CLUSTER, leader="")
    result = await run_command(url, "cluster", "status", "--json")
    assert (result.returncode, json.loads(result.stdout)["Leader"]) == (1, "")


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("condition", "code", "message"),
    [("Copying", 1, "of b is incomplete"), ("Unavailable", 1, "of b cannot be written"), ("Gaps", 0, "of b has gaps")],
)
async def test_status_shows_incomplete_history(
    service: MemoryService, url: str, condition: str, code: int, message: str
) -> None:
    leader, follower, _ = CLUSTER.members
    members = (leader, msgspec.structs.replace(follower, history=HistoryCondition(condition)))
    service.cluster = msgspec.structs.replace(CLUSTER, members=members)
    result = await run_command(url, "cluster", "status")
    assert (result.returncode, message in result.stderr, condition in result.stdout) == (code, True, True)


async def test_status_waits_for_the_first_report_of_a_history(service, url):
    leader, follower, _ = CLUSTER.members
    members = (leader, msgspec.structs.replace(follower, history=HistoryCondition.UNKNOWN))
    service.cluster = msgspec.structs.replace(CLUSTER, members=members)
    result = await run_command(url, "cluster", "status")
    assert result.returncode == 1
    assert "of b is not known yet" in result.stderr


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(("condition", "code"), [("Unknown", 0), ("Copying", 0), ("Unavailable", 1)])
async def test_status_of_a_single_node_waits_for_no_copy(service, url, condition, code):
    only = msgspec.structs.replace(CLUSTER.members[0], history=HistoryCondition(condition))
    service.cluster = msgspec.structs.replace(CLUSTER, members=(only,))
    assert (await run_command(url, "cluster", "status")).returncode == code


async def test_status_accepts_a_lagging_learner(service: MemoryService, url: str) -> None:
    learner = member("d", MemberRole.LEARNER, 1, voter=False)
    service.cluster = msgspec.structs.replace(CLUSTER, members=(*CLUSTER.members, learner))
    result = await run_command(url, "cluster", "status")
    assert (result.returncode, result.stderr) == (0, "")


async def test_status_fails_if_a_member_is_out_of_contact(service: MemoryService, url: str) -> None:
    members = (
        member("b", MemberRole.FOLLOWER, last_contact_ms=61_234),
        member("d", MemberRole.LEARNER, -1, last_contact_ms=-1, voter=False),
    )
    service.cluster = msgspec.structs.replace(CLUSTER, members=(CLUSTER.members[0], *members))
    result = await run_command(url, "cluster", "status")
    assert result.returncode == 1
    assert "61.2 s ago" in result.stdout
    assert result.stderr.splitlines() == [
        "slimjobs: b is out of contact; last contact: 61.2 s ago",
        "d is out of contact; last contact: never",
    ]


async def test_status_reports_a_removed_member(service: MemoryService, url: str) -> None:
    removed = member("b", MemberRole.ABSENT, -1, last_contact_ms=-1, voter=False)
    service.cluster = msgspec.structs.replace(CLUSTER, members=(CLUSTER.members[0], removed, CLUSTER.members[2]))
    result = await run_command(url, "cluster", "status")
    assert (result.returncode, "never" in result.stdout) == (0, False)
    assert result.stderr == "slimjobs: b is not a member: it was removed, or has not joined yet\n"


async def test_status_fails_without_a_leader(service: MemoryService, url: str) -> None:
    service.cluster = msgspec.structs.replace(CLUSTER, leader="", told_by="c")
    result = await run_command(url, "cluster", "status")
    assert result.returncode == 1
    assert result.stdout.splitlines()[0] == "cluster c1, term 3, no leader according to c"
    assert result.stderr == "slimjobs: there is no leader: requests cannot be accepted\n"


async def test_status_before_cluster_forms(service: MemoryService, url: str) -> None:
    service.cluster = msgspec.structs.replace(CLUSTER, cluster_id="", term=0, leader="", told_by="c")
    result = await run_command(url, "cluster", "status")
    assert result.returncode == 1
    assert result.stdout.startswith("no cluster yet according to c: it forms once all its nodes are connected\n")


# transfer, remove -----------------------------------------------------------------------------------------------------


@pytest.mark.slow
async def test_transfer_names_the_target(service: MemoryService, url: str) -> None:
    result = await run_command(url, "cluster", "transfer")
    assert result.returncode == 0
    assert result.stdout == "b was asked to take over; 'slimjobs cluster status' shows when it leads\n"
    result = await run_command(url, "cluster", "transfer", "c", "--json")
    assert (result.returncode, json.loads(result.stdout)) == (0, {"To": "c"})
    assert service.commands == [TransferLeadership(), TransferLeadership("c")]


@pytest.mark.slow
async def test_remove_names_the_member(service: MemoryService, url: str) -> None:
    result = await run_command(url, "cluster", "remove", "c")
    assert result.returncode == 0
    assert result.stdout.startswith("c was removed from the cluster")
    result = await run_command(url, "cluster", "remove", "b", "--json")
    assert json.loads(result.stdout) == {"Name": "b"}
    assert service.commands == [RemoveMember("c"), RemoveMember("b")]


@pytest.mark.slow
async def test_refusal_exits_1_with_its_reason(service: MemoryService, url: str) -> None:
    service.refusal = NotPossible("'c' is no member.")
    for command in ("transfer", "remove"):
        result = await run_command(url, "cluster", command, "c")
        assert (result.returncode, result.stdout) == (1, "")
        assert result.stderr == "slimjobs: 'c' is no member. (HTTP 409)\n"
    service.refusal = OutcomeUnknown()
    assert "may or may not have been carried out" in (await run_command(url, "cluster", "remove", "c")).stderr


@pytest.mark.slow
async def test_invalid_node_name_is_bad_usage(url: str) -> None:
    for command in ("transfer", "remove"):
        result = await run_command(url, "cluster", command, "a b")
        assert (result.returncode, result.stdout) == (2, "")
        assert "'a b' is not the name of a node" in result.stderr


async def test_status_is_forbidden_to_external_callers(service: MemoryService) -> None:
    async with running(service, ApiSettings()) as client:
        result = await run_command(f"http://127.0.0.1:{client.port}", "cluster", "status")
    assert (result.returncode, result.stdout) == (1, "")
    assert result.stderr.endswith(" (HTTP 403)\n  to send a token, set SLIMJOBS_TOKEN\n")


# Several nodes --------------------------------------------------------------------------------------------------------


async def test_client_skips_unreachable_nodes(service: MemoryService, url: str) -> None:
    result = await run_command(f"{CLOSED_URL}, {url}/", "run", "echo")
    assert (result.returncode, result.stderr) == (0, "")
    assert result.stdout.startswith("echo/")
    assert len(service.commands) == 1


async def test_unreachable_error_names_every_url() -> None:
    result = await run_command(f"{CLOSED_URL},{OTHER_CLOSED_URL}", "list")
    assert result.returncode == 1
    assert result.stderr.startswith(f"slimjobs: no service answers at {CLOSED_URL} (")
    assert f"), nor at {OTHER_CLOSED_URL} (" in result.stderr
    assert len(result.stderr.splitlines()) == 1


async def test_empty_url_in_a_list_is_bad_usage(url: str) -> None:
    result = await run_command(f"{url},", "list")
    assert (result.returncode, result.stderr) == (2, "slimjobs: SLIMJOBS_URL must be http://HOST:PORT, not ''\n")


@pytest.mark.parametrize(("method", "path"), [("GET", "/jobs/status"), ("POST", "/job/echo")])
@pytest.mark.usefixtures("pauses")
async def test_client_fails_over_after_503(service: MemoryService, url: str, method: str, path: str) -> None:
    leaderless = MemoryService()
    leaderless.refusal = Unavailable()
    async with running(leaderless, INTERNAL) as other:
        client = connect(f"http://127.0.0.1:{other.port},{url}")
        assert await request(client, method, path) in (200, 202)
        requests_before = len(leaderless.queries) + len(leaderless.commands)
        assert await request(client, method, path) in (200, 202)
        assert len(leaderless.queries) + len(leaderless.commands) == requests_before == 1, (
            "the node that responded is tried first"
        )
        service.refusal = Unavailable()
        with pytest.raises(RequestRefused, match="nothing was done"):
            await request(client, method, path)


async def test_client_does_not_fail_over_after_504(service: MemoryService, url: str) -> None:
    refusing = MemoryService()
    refusing.refusal = OutcomeUnknown()
    async with running(refusing, INTERNAL) as other:
        with pytest.raises(RequestRefused, match="504"):
            await request(connect(f"http://127.0.0.1:{other.port},{url}"), "POST", "/job/echo")
    assert not service.commands


async def _hang_up(stream: trio.SocketStream) -> None:
    """Pass the probe, but close the connection of any other request without a response, as a dying node does."""
    async with stream:
        if (await stream.receive_some()).startswith(b"GET /health "):
            await stream.send_all(from_node(200, {}))


@pytest.fixture
async def closing_server() -> AsyncIterator[str]:
    async with trio.open_nursery() as nursery:
        serve = partial(trio.serve_tcp, _hang_up, 0, host="127.0.0.1")
        listeners: list[trio.SocketListener] = await nursery.start(serve)
        yield f"http://127.0.0.1:{listeners[0].socket.getsockname()[1]}"
        nursery.cancel_scope.cancel()


@pytest.mark.usefixtures("pauses")
async def test_client_retries_only_idempotent_requests(service: MemoryService, url: str, closing_server: str) -> None:
    assert await request(connect(f"{closing_server},{url}"), "GET", "/jobs/status") == 200
    assert await request(connect(f"{closing_server},{url}"), "POST", "/job/echo", Idempotency_Key="k") == 202
    service.commands.clear()
    for method, path in (("POST", "/job/echo"), ("DELETE", f"/job/echo/{'a' * 16}")):
        with pytest.raises(ResponseLost, match="may or may not have been"):
            await request(connect(f"{closing_server},{url}"), method, path)
    assert not service.commands
    with pytest.raises(ServiceUnreachable, match=f"no service answers at {closing_server} "):
        await request(connect(closing_server), "GET", "/jobs/status")
