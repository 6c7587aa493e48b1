"""The lookup of a StatefulSet: valid responses, retries and timeouts."""

from __future__ import annotations

from pathlib import Path

import pytest
import structlog.testing
import trio

from slimjobs.core.configuration.settings.stateful_set import StatefulSet
from slimjobs.core.orchestrators.kubernetes.api_server.access import PodAccess
from slimjobs.core.orchestrators.kubernetes.api_server.api import open_api
from slimjobs.core.orchestrators.kubernetes.discovery.stateful_sets import (
    LookupTimeout,
    Timeouts,
    find_stateful_set,
    follow_stateful_set,
)
from tests.core.orchestrators.kubernetes.support.clients import Certificate, PodApiServer, api
from tests.support.api_server import FORBIDDEN, SILENCE, CannedResponse, not_found, refused, stateful_set
from tests.timing import until

__all__ = ["api"]

LONG = Timeouts(total_seconds=20, attempt_seconds=20, pause_seconds=0.01)
SHORT = Timeouts(total_seconds=0.5, attempt_seconds=20, pause_seconds=0.02)


async def found(server: PodApiServer, timeouts: Timeouts = LONG, **environment: str) -> StatefulSet | None:
    async with open_api(PodAccess(server.service_account, server.environment | environment)) as api:
        return await find_stateful_set(api, "demo", "slimjobs", timeouts)


async def failure_reason(server: PodApiServer, **environment: str) -> str:
    with pytest.raises(LookupTimeout) as raised:
        await found(server, SHORT, **environment)
    assert "\n" not in str(raised.value)
    return str(raised.value)


async def test_lookup_uses_the_service_account(api: PodApiServer) -> None:
    assert await found(api) == StatefulSet("slimjobs", "demo", "nodes", 3)
    assert [(each.method, each.path, each.query, each.authorization) for each in api.requests] == [
        ("GET", "/apis/apps/v1/namespaces/demo/statefulsets/slimjobs", {}, "bearer a-token")
    ]


async def test_start_ordinal_and_missing_service_are_read(api: PodApiServer) -> None:
    api.respond_with(stateful_set(2, ordinals={"start": 5}, serviceName=""))
    assert await found(api) == StatefulSet("slimjobs", "demo", "", 2, first=5)


async def test_not_found_returns_none(api: PodApiServer) -> None:
    api.respond_with(not_found())
    assert await found(api) is None
    assert len(api.requests) == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("response", "reason"),
    [
        (FORBIDDEN, "status 403: cannot get resource statefulsets"),
        (refused(401, "Unauthorized", "Unauthorized"), "status 401: Unauthorized"),
        (refused(404, "NotFound", "the server could not find the requested resource"), "status 404: the server could"),
        (refused(503, "ServiceUnavailable", ""), "status 503: ServiceUnavailable"),
        (
            CannedResponse(404, b"404 page not found\n"),
            "status 404 with '404 page not found\\n', which is not an API response",
        ),
        (CannedResponse(200, b"{"), "status 200 with '{', which is not an API response"),
        (CannedResponse(200, b"\xff\xfe"), "status 200 with "),
        (
            CannedResponse(200, {"kind": "StatefulSet", "spec": {"serviceName": "nodes", "replicas": "3"}}),
            "status 200 with ",
        ),
        (CannedResponse(200, {"kind": "Pod", "spec": {}}), "status 200 with "),
        (CannedResponse(200, b" " * (1 << 20) + b"{}"), "status 200 with "),
        (CannedResponse(302, b"elsewhere"), "status 302 with 'elsewhere'"),
        (CannedResponse(500, {"kind": "StatefulSet", "spec": {}}), "status 500 with a StatefulSet"),
    ],
    ids=lambda value: f"{value.status}" if isinstance(value, CannedResponse) else "",
)
async def test_other_responses_are_errors(api: PodApiServer, response: CannedResponse, reason: str) -> None:
    api.respond_with(response)
    assert (await failure_reason(api)).startswith(reason)
    assert len(api.requests) > 1


async def test_lookup_retries_and_logs_each_reason_once(api: PodApiServer) -> None:
    broken = refused(500, "InternalError", "etcdserver: leader changed")
    api.respond_with(broken, broken, FORBIDDEN, stateful_set())
    with structlog.testing.capture_logs() as logged:
        assert await found(api) == StatefulSet("slimjobs", "demo", "nodes", 3)
    assert [each["reason"] for each in logged] == [
        "status 500: etcdserver: leader changed",
        "status 403: cannot get resource statefulsets",
    ]


async def test_forbidden_watch_is_logged_once(api: PodApiServer) -> None:
    api.respond_with(FORBIDDEN)
    with structlog.testing.capture_logs() as logs:
        async with open_api(PodAccess(api.service_account, api.environment)) as request, trio.open_nursery() as nursery:
            nursery.start_soon(follow_stateful_set, request, "demo", "slimjobs", lambda _: None)
            await until(lambda: len(api.requests) > 2)  # so two have been refused
            nursery.cancel_scope.cancel()
    assert [(each["event"], each["reason"]) for each in logs] == [
        ("cannot watch the StatefulSet; changes of its replicas are not noticed", "cannot get resource statefulsets")
    ]


async def test_silent_server_is_retried(api: PodApiServer) -> None:
    api.respond_with(SILENCE, stateful_set())
    assert await found(api, Timeouts(20, attempt_seconds=0.2, pause_seconds=0.01)) is not None
    assert len(api.requests) == 2


async def test_lookup_is_cancellable(api: PodApiServer) -> None:
    api.respond_with(SILENCE)
    with trio.move_on_after(0.2) as scope:
        await found(api)
    assert scope.cancelled_caught
    assert trio.current_time() - scope.deadline < 10


@pytest.mark.slow
async def test_refused_connection_is_reported(api: PodApiServer) -> None:
    with trio.socket.socket() as probe:
        await probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
        assert "Connection refused" in await failure_reason(api, KUBERNETES_SERVICE_PORT=str(port))


@pytest.mark.slow
async def test_untrusted_server_gets_no_token(api: PodApiServer, tmp_path: Path) -> None:
    (api.service_account / "ca.crt").write_bytes(Certificate.made(tmp_path).file.read_bytes())
    assert "CERTIFICATE_VERIFY_FAILED" in await failure_reason(api)
    assert api.requests == []


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("name", "content", "reason"),
    [
        ("token", None, "Service token file does not exist."),
        ("token", b"", "Token file exists but empty."),
        ("token", b"two\nlines", "the file of the token does not hold one line of text"),
        ("token", b"\xff", "can't decode byte"),
        ("ca.crt", None, "Service certification file does not exist."),
        ("ca.crt", b"no certificate", "NO_CERTIFICATE_OR_CRL_FOUND"),
    ],
)
async def test_unusable_account_files_are_reported(
    api: PodApiServer, name: str, content: bytes | None, reason: str
) -> None:
    (api.service_account / name).unlink()
    if content is not None:
        (api.service_account / name).write_bytes(content)
    assert reason in await failure_reason(api)


async def test_late_token_is_used(api: PodApiServer) -> None:
    (api.service_account / "token").unlink()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(found, api)
        await trio.sleep(0.1)
        (api.service_account / "token").write_text("a-late-token")
    assert api.requests[-1].authorization == "bearer a-late-token"


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("variable", ["KUBERNETES_SERVICE_HOST", "KUBERNETES_SERVICE_PORT"])
async def test_missing_address_is_reported(api: PodApiServer, variable: str) -> None:
    assert (await failure_reason(api, **{variable: ""})).endswith("Service host/port is set but empty.")
