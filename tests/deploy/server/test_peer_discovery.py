"""The peers with which a node starts, in a pod and elsewhere. It is never alone by mistake."""

from __future__ import annotations

import shutil
from collections.abc import Mapping
from pathlib import Path

import pytest

from slimjobs.core.configuration.settings.settings import Settings, read_settings
from slimjobs.core.node.host import detect_environment
from slimjobs.core.orchestrators.kubernetes.discovery.stateful_sets import Timeouts
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.server.peer_discovery import find_peers
from tests.core.orchestrators.kubernetes.support.clients import PodApiServer, api
from tests.deploy.support.pods import pod
from tests.support.api_server import FORBIDDEN, not_found, stateful_set
from tests.support.nodes import STOP_SECONDS, Node

__all__ = ["api"]

SHORT = Timeouts(total_seconds=0.3, attempt_seconds=20, pause_seconds=0.1)


def settings(pod_name: str, **given: str) -> Settings:
    environment = {"SlimData__Name": pod_name, "SlimFaas__Orchestrator": "Process", "SlimFaas__Runner": "unix:r"}
    result = read_settings(environment | given, {}, detect_environment({}))
    assert result.settings is not None, result.problems
    return result.settings


async def peers(
    server: PodApiServer, node_settings: Settings, environment: Mapping[str, str] | None = None
) -> list[str]:
    given = server.environment if environment is None else environment
    found, _ = await find_peers(node_settings, given, server.service_account, SHORT)
    return [f"{peer.name}={peer.host}:{peer.port}" for peer in found.peers]


async def error_text(server: PodApiServer, node_settings: Settings) -> str:
    with pytest.raises(CommandError) as error:
        await peers(server, node_settings)
    assert error.value.code == ExitCode.USAGE
    return str(error.value)


async def test_stateful_set_pods_are_the_peers(api: PodApiServer) -> None:
    assert await peers(api, settings("slimjobs-1")) == [
        "slimjobs-0=slimjobs-0.nodes.demo.svc:3262",
        "slimjobs-1=slimjobs-1.nodes.demo.svc:3262",
        "slimjobs-2=slimjobs-2.nodes.demo.svc:3262",
    ]


async def test_peers_use_the_configured_port(api: PodApiServer) -> None:
    api.respond_with(stateful_set(1))
    assert await peers(api, settings("slimjobs-0", SlimData__Port="4000")) == [
        "slimjobs-0=slimjobs-0.nodes.demo.svc:4000"
    ]


async def test_configured_peers_take_precedence(api: PodApiServer) -> None:
    given = "slimjobs-1=10.0.0.1:1,b=10.0.0.2:2"
    assert await peers(api, settings("slimjobs-1", SlimData__Peers=given)) == given.split(",")
    assert api.requests == []


async def test_no_peers_outside_a_pod(api: PodApiServer) -> None:
    assert await peers(api, settings("slimjobs-1"), environment={}) == []
    assert api.requests == []


async def test_pod_without_ordinal_is_alone(api: PodApiServer) -> None:
    shutil.rmtree(api.service_account)
    assert await peers(api, settings("slimjobs-6b9f7c5d8-x2kqz")) == []
    assert api.requests == []


async def test_pod_without_stateful_set_is_alone(api: PodApiServer) -> None:
    api.respond_with(not_found("job"))
    assert await peers(api, settings("job-1")) == []


async def test_forbidden_lookup_names_the_permission(api: PodApiServer) -> None:
    api.respond_with(FORBIDDEN)
    assert (await error_text(api, settings("slimjobs-1"))).splitlines() == [
        "SlimData__Peers is not set, and the peers of slimjobs-1 cannot be determined: the API server did not answer "
        "whether the StatefulSet slimjobs exists in demo: status 403: cannot get resource statefulsets",
        "Allow its service account to get statefulsets of the API group apps there (RBAC).",
        "Or set SlimData__Peers; for a single node: slimjobs-1=127.0.0.1:3262. Nothing was started.",
    ]


@pytest.mark.parametrize(("name", "reason"), [("token", "token file does not exist"), ("namespace", "cannot be read")])
async def test_missing_service_account_is_an_error(api: PodApiServer, name: str, reason: str) -> None:
    (api.service_account / name).unlink()
    assert reason in await error_text(api, settings("slimjobs-1"))


async def test_unusable_stateful_set_is_an_error(api: PodApiServer) -> None:
    api.respond_with(stateful_set(0))
    assert "has 0 replicas" in await error_text(api, settings("slimjobs-0"))
    api.respond_with(stateful_set(3, serviceName=""))
    assert "has no serviceName" in await error_text(api, settings("slimjobs-0"))


async def test_settings_must_suit_several_nodes(api: PodApiServer) -> None:
    assert "SlimFaas__Runner: several nodes" in await error_text(api, settings("slimjobs-1", SlimFaas__Runner=""))
    assert "SlimData__Port is 0" in await error_text(api, settings("slimjobs-1", SlimData__Port="0"))


async def test_node_name_must_match_the_pod(api: PodApiServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("socket.gethostname", lambda: "slimjobs-1")
    assert "'first' is not among the names" in await error_text(api, settings("first"))
    api.respond_with(not_found("node"), stateful_set())
    assert "'node-1' is not among the names" in await error_text(api, settings("node-1"))
    assert [request.path.rpartition("/")[2] for request in api.requests] == ["slimjobs", "node", "slimjobs"]


# The whole command ----------------------------------------------------------------------------------------------------


def names(node: Node) -> list[str]:
    return [row["Name"] for row in node.ready().client.request("GET", "/cluster").body["Members"]]


@pytest.mark.slow
def test_single_pod_founds_its_cluster(api: PodApiServer, tmp_path: Path) -> None:
    api.respond_with(stateful_set(1))
    with pod("slimjobs-0", tmp_path / "data", api.service_account, api.environment) as node:
        assert names(node) == ["slimjobs-0"]
        node.stop()
        (message,) = node.logged("using the pods of the StatefulSet as peers")
        assert (message["name"], message["peers"]) == ("slimjobs", ["slimjobs-0"])


@pytest.mark.slow
def test_single_node_logs_that_it_is_alone(api: PodApiServer, tmp_path: Path) -> None:
    api.respond_with(not_found())
    with pod("slimjobs-0", tmp_path / "data", api.service_account, api.environment) as node:
        assert names(node) == ["slimjobs-0"]
        node.stop()
        assert len(node.logged("running as a single node")) == 1


@pytest.mark.slow
def test_sigterm_during_lookup_starts_nothing(api: PodApiServer, tmp_path: Path) -> None:
    api.respond_with(FORBIDDEN)
    with pod("slimjobs-0", tmp_path / "data", api.service_account, api.environment) as node:
        node.expect_log("cannot read the StatefulSet; retrying")
        assert node.stop_within(STOP_SECONDS) == 0
    assert not (tmp_path / "data").exists()


@pytest.mark.slow
def test_unknown_peers_start_nothing(api: PodApiServer, tmp_path: Path) -> None:
    with pod("slimjobs-0", tmp_path / "data", api.service_account, api.environment) as node:
        assert node.exit_code() == ExitCode.USAGE
        assert node.messages[-2]["event"].startswith(
            "SlimFaas__Runner: several nodes with Process need a shared runner"
        )
        assert node.messages[-1]["event"] == "The peers are the pods of the StatefulSet slimjobs."
    assert not (tmp_path / "data").exists()
