"""Mutual TLS: a peer without a certificate of the authority, or with another peer's, is refused and logged."""

from __future__ import annotations

import os
from pathlib import Path

import pytest
import trio

from slimjobs.eventlog.transport.sockets import PeerAddress
from slimjobs.eventlog.transport.tls import Certificate, TlsFiles, TlsUnusable, certifies
from tests.eventlog.transport.support.certificates import Authority
from tests.eventlog.transport.support.nodes import (
    HELLO,
    Listener,
    TransportNode,
    exchange,
    logged,
    new_listener,
    rebind,
    running,
    warnings,
)
from tests.timing import HANG_SECONDS


@pytest.fixture(scope="module")
def authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    return Authority(tmp_path_factory.mktemp("authority"))


@pytest.fixture(scope="module")
def a_files(authority: Authority) -> TlsFiles:
    return authority.files("a")


@pytest.fixture(scope="module")
def b_files(authority: Authority) -> TlsFiles:
    return authority.files("b")


async def pair(
    first: TlsFiles | None, second: TlsFiles | None
) -> tuple[TransportNode, TransportNode, Listener, Listener]:
    """Nodes a and b with these certificates, and where they listen."""
    here, there = await new_listener("a"), await new_listener("b")
    addresses = [here.address, there.address]
    return TransportNode("a", 1, addresses, tls=first), TransportNode("b", 2, addresses, tls=second), here, there


async def test_tls_delivers_in_order(a_files: TlsFiles, b_files: TlsFiles) -> None:
    a, b, here, there = await pair(a_files, b_files)
    messages = [f"{number} {'x' * 1000}" for number in range(2000)]
    with trio.fail_after(10):
        async with running((a, here.listeners), (b, there.listeners)):
            await a.connected(b)
            await b.connected(a)
            for turn in range(0, 2000, 100):
                a.send(b, *messages[turn : turn + 100])
            b.send(a, "and back")
            assert await b.received(2000) == messages
            assert await a.received(1) == ["and back"]


async def refuse_address(peer, source):
    return f"{source} is not an address of {peer.name}"


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("other", ["no certificate", "wrong certificate", "optional", "required"])
async def test_optional_tls_falls_back_only_if_tls_fails(other, a_files, b_files, authority, caplog):
    here, there = await new_listener("a"), await new_listener("b")
    files = {"no certificate": None, "wrong certificate": authority.files("c")}.get(other, b_files)
    a = TransportNode("a", 1, [there.address], tls=a_files, allow_plaintext=True)
    b = TransportNode("b", 2, [here.address], tls=files, allow_plaintext=other != "required")
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, there.listeners)):
            await a.connected(b)
            await b.connected(a)
            a.send(b, "there")
            b.send(a, "back")
            assert (await b.received(1), await a.received(1)) == (["there"], ["back"])
    assert (f"the connection to {there.address} is plaintext" in caplog.text) == (files is not b_files)


async def test_required_tls_never_falls_back(a_files, caplog):
    there = await new_listener("b")
    a = TransportNode("a", 1, [there.address], tls=a_files)
    plain = TransportNode("b", 2, [PeerAddress("a", "127.0.0.1", 1)])
    with trio.fail_after(5):
        async with running((a, []), (plain, there.listeners)):
            await logged(caplog, f"no connection to {there.address}: ")
    assert "plaintext" not in caplog.text
    assert a.events == []


async def test_address_check_applies_to_plaintext_only(a_files, b_files):
    here = await new_listener("a")
    peers = [here.address, PeerAddress("b", "127.0.0.1", 1)]
    a = TransportNode("a", 1, peers, tls=a_files, allow_plaintext=True, check_address=refuse_address)
    b = TransportNode("b", 2, peers, tls=b_files)
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, [])):
            await b.connected(a)
            assert b"127.0.0.1 is not an address of b" in await exchange(here.address, HELLO)


async def test_client_rejects_other_authority(
    a_files: TlsFiles, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    a, b, here, there = await pair(a_files, Authority(tmp_path, "another").files("b"))
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, there.listeners)):
            await logged(caplog, f"no connection to {there.address}: TLS: self-signed certificate")
    assert a.events == b.events == []


async def test_server_rejects_other_authority(
    a_files: TlsFiles, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    here = await new_listener("a")
    forged = Authority(tmp_path, "another").files("b")
    a = TransportNode("a", 1, [PeerAddress("b", "127.0.0.1", 1)], tls=a_files)
    b = TransportNode("b", 2, [here.address], tls=TlsFiles(forged.certificate, forged.key, a_files.authority))
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, [])):
            await logged(caplog, "a connection from 127.0.0.1 was closed: TLS: unable to get local issuer certificate")
    assert a.events == b.events == []


async def test_certificate_of_other_peer_is_rejected(
    a_files: TlsFiles, authority: Authority, caplog: pytest.LogCaptureFixture
) -> None:
    a, b, here, there = await pair(a_files, authority.files("c"))
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, there.listeners)):
            await logged(caplog, f"no connection to {there.address}: its certificate is not for 'b'")
            await logged(caplog, "no connection from b at 127.0.0.1: its certificate is not for 'b'")
    assert a.events == b.events == []


async def test_plaintext_on_tls_port_is_rejected(a_files: TlsFiles, caplog: pytest.LogCaptureFixture) -> None:
    a, plain, here, there = await pair(a_files, None)
    with trio.fail_after(5):
        async with running((a, here.listeners), (plain, there.listeners)):
            await exchange(here.address, HELLO)
            await exchange(here.address, b"GET / HTTP/1.1\r\n\r\n")
            await logged(caplog, "a connection from 127.0.0.1 was closed: TLS: ")
            await logged(caplog, f"no connection to {there.address}: ")
    assert a.events == plain.events == []


async def test_client_without_certificate_is_rejected(a_files: TlsFiles, caplog: pytest.LogCaptureFixture) -> None:
    here = await new_listener("a")
    a = TransportNode("a", 1, [PeerAddress("b", "127.0.0.1", 1)], tls=a_files)
    arguments = ["openssl", "s_client", "-connect", f"127.0.0.1:{here.address.port}", "-quiet"]
    with trio.fail_after(HANG_SECONDS):
        async with running((a, here.listeners)):
            await trio.run_process(arguments, stdin=HELLO, capture_stdout=True, capture_stderr=True, check=False)
    assert a.events == []
    assert warnings(caplog) == ["a connection from 127.0.0.1 was closed: TLS: PEER_DID_NOT_RETURN_A_CERTIFICATE"]


async def test_certificates_reload_once_consistent(
    authority: Authority, a_files: TlsFiles, caplog: pytest.LogCaptureFixture
) -> None:
    wrong, right = authority.files("elsewhere", called="rotating"), authority.files("b", called="right")
    a, b, here, there = await pair(a_files, wrong)
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, there.listeners)):
            await logged(caplog, "its certificate is not for 'b'")
            os.replace(right.certificate, wrong.certificate)
            await logged(caplog, "the previous files stay in use")
            assert a.events == b.events == []
            os.replace(right.key, wrong.key)
            await a.connected(b)
            await b.connected(a)


async def test_restarted_peer_reconnects(a_files: TlsFiles, b_files: TlsFiles) -> None:
    a, b, here, there = await pair(a_files, b_files)
    later = TransportNode("b", 3, [here.address], tls=b_files)
    with trio.fail_after(5):
        async with running((a, here.listeners)):
            async with running((b, there.listeners)):
                await a.connected(b)
            await a.disconnected(b)
            async with running((later, (await rebind(there.address)).listeners)):
                await a.connected(later)


@pytest.mark.parametrize("missing", ["certificate", "key", "authority"])
def test_unreadable_file_fails_at_start(missing: str, a_files: TlsFiles, tmp_path: Path) -> None:
    paths = {name: getattr(a_files, name) for name in ("certificate", "key", "authority")}
    with pytest.raises(TlsUnusable, match=rf"^the TLS file {tmp_path}/absent cannot be read: No such file"):
        TransportNode("a", 1, [], tls=TlsFiles(**paths | {missing: tmp_path / "absent"}))


def test_invalid_files_fail_at_start(a_files: TlsFiles, b_files: TlsFiles, tmp_path: Path) -> None:
    with pytest.raises(TlsUnusable, match="is not usable: KEY_VALUES_MISMATCH"):
        TransportNode("a", 1, [], tls=TlsFiles(a_files.certificate, b_files.key, a_files.authority))
    empty = tmp_path / "empty"
    empty.touch()
    with pytest.raises(TlsUnusable, match=f"the TLS authority {empty} is not usable"):
        TransportNode("a", 1, [], tls=TlsFiles(a_files.certificate, a_files.key, empty))


def certificate(*alternatives: tuple[str, str], common_name: str = "n") -> Certificate:
    return {"subject": ((("commonName", common_name),),), "subjectAltName": alternatives}


@pytest.mark.parametrize(
    ("presented", "allowed"),
    [
        (certificate(("DNS", "jobs-0")), True),
        (certificate(("DNS", "JOBS-0.Jobs.default.svc")), True),
        (certificate(("DNS", "*.jobs.default.svc")), True),
        (certificate(("DNS", "*.default.svc")), False),
        (certificate(("DNS", "*")), False),
        (certificate(("DNS", "jobs-1"), ("DNS", "jobs-1.jobs.default.svc")), False),
        (certificate(("DNS", "jobs-1"), common_name="jobs-0"), False),
        (certificate(("URI", "jobs-1"), common_name="jobs-0"), True),
        (certificate(common_name="jobs-0"), True),
        (certificate(common_name="jobs-1"), False),
        ({}, False),
    ],
)
def test_certificate_must_cover_name_or_host(presented: Certificate, allowed: bool) -> None:
    assert certifies(presented, "jobs-0", "jobs-0.jobs.default.svc.") is allowed


def test_certificate_may_cover_ip_address() -> None:
    presented = certificate(("IP Address", "10.0.0.7"))
    assert certifies(presented, "jobs-0", "10.0.0.7")
    assert not certifies(presented, "jobs-0", "10.0.0.70")
