"""Mutual TLS: a peer without a certificate of the authority, or with another peer's, is refused and logged."""

from __future__ import annotations

import os
from pathlib import Path

import msgspec
import pytest
import trio

from slimjobs.eventlog.transport.sockets import PeerAddress
from slimjobs.eventlog.transport.tls import Certificate, TlsFiles, TlsUnusable, certifies
from tests.eventlog.transport.support.certificates import Authority
from tests.eventlog.transport.support.nodes import Listener, TransportNode, logged, new_listener, rebind, running
from tests.eventlog.transport.test_invalid_peers import HELLO, answer_of, warnings


@pytest.fixture(scope="module")
def authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    return Authority(tmp_path_factory.mktemp("authority"))


@pytest.fixture(scope="module")
def of_a(authority: Authority) -> TlsFiles:
    return authority.files("a")


@pytest.fixture(scope="module")
def of_b(authority: Authority) -> TlsFiles:
    return authority.files("b")


async def pair(
    first: TlsFiles | None, second: TlsFiles | None
) -> tuple[TransportNode, TransportNode, Listener, Listener]:
    """Nodes a and b with these certificates, and where they listen."""
    here, there = await new_listener("a"), await new_listener("b")
    addresses = [here.address, there.address]
    return TransportNode("a", 1, addresses, tls=first), TransportNode("b", 2, addresses, tls=second), here, there


async def test_peers_with_certificates_of_one_authority_talk_in_order(of_a: TlsFiles, of_b: TlsFiles) -> None:
    a, b, here, there = await pair(of_a, of_b)
    said = [f"{number} {'x' * 1000}" for number in range(2000)]
    with trio.fail_after(10):
        async with running((a, here.listeners), (b, there.listeners)):
            await a.connected(b)
            await b.connected(a)
            for turn in range(0, 2000, 100):
                a.send(b, *said[turn : turn + 100])
            b.send(a, "and back")
            assert await b.received(2000) == said
            assert await a.received(1) == ["and back"]


async def refuse_address(peer, source):
    return f"{source} is not an address of {peer.name}"


@pytest.mark.parametrize("other", ["no certificate", "wrong certificate", "optional", "required"])
async def test_optional_tls_falls_back_only_if_tls_fails(other, of_a, of_b, authority, caplog):
    here, there = await new_listener("a"), await new_listener("b")
    files = {"no certificate": None, "wrong certificate": authority.files("c")}.get(other, of_b)
    a = TransportNode("a", 1, [there.address], tls=of_a, allow_plaintext=True)
    b = TransportNode("b", 2, [here.address], tls=files, allow_plaintext=other != "required")
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, there.listeners)):
            await a.connected(b)
            await b.connected(a)
            a.send(b, "there")
            b.send(a, "back")
            assert (await b.received(1), await a.received(1)) == (["there"], ["back"])
    assert (f"the connection to {there.address} is plaintext" in caplog.text) == (files is not of_b)


async def test_required_tls_never_falls_back(of_a, caplog):
    there = await new_listener("b")
    a = TransportNode("a", 1, [there.address], tls=of_a)
    plain = TransportNode("b", 2, [PeerAddress("a", "127.0.0.1", 1)])
    with trio.fail_after(5):
        async with running((a, []), (plain, there.listeners)):
            await logged(caplog, f"no connection to {there.address}: ")
    assert "plaintext" not in caplog.text
    assert a.events == []


async def test_address_check_applies_to_plaintext_only(of_a, of_b):
    here = await new_listener("a")
    peers = [here.address, PeerAddress("b", "127.0.0.1", 1)]
    a = TransportNode("a", 1, peers, tls=of_a, allow_plaintext=True, check_address=refuse_address)
    b = TransportNode("b", 2, peers, tls=of_b)
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, [])):
            await b.connected(a)
            assert b"127.0.0.1 is not an address of b" in await answer_of(here.address, HELLO)


async def test_guest_greeting_is_refused_despite_a_certificate(of_a, of_b, caplog):
    here = await new_listener("a")
    a = TransportNode("a", 1, [PeerAddress("b", "127.0.0.1", 1)], tls=of_a)
    b = TransportNode("b", 2, [here.address], tls=of_b)
    b.hello = msgspec.structs.replace(b.hello, guest=True)
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, [])):
            await logged(caplog, "it says 'this port is for peers only; clients use HTTP'")
    assert b.events == []


async def test_a_dialer_refuses_a_certificate_of_another_authority(
    of_a: TlsFiles, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    a, b, here, there = await pair(of_a, Authority(tmp_path, "another").files("b"))
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, there.listeners)):
            await logged(caplog, f"no connection to {there.address}: TLS: self-signed certificate")
    assert a.events == b.events == []


async def test_who_is_dialed_refuses_a_certificate_of_another_authority(
    of_a: TlsFiles, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    here = await new_listener("a")
    forged = Authority(tmp_path, "another").files("b")
    a = TransportNode("a", 1, [PeerAddress("b", "127.0.0.1", 1)], tls=of_a)
    b = TransportNode("b", 2, [here.address], tls=TlsFiles(forged.certificate, forged.key, of_a.authority))
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, [])):
            await logged(caplog, "a connection from 127.0.0.1 was closed: TLS: unable to get local issuer certificate")
    assert a.events == b.events == []


async def test_the_certificate_of_one_peer_cannot_greet_as_another(
    of_a: TlsFiles, authority: Authority, caplog: pytest.LogCaptureFixture
) -> None:
    a, b, here, there = await pair(of_a, authority.files("c"))
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, there.listeners)):
            await logged(caplog, f"no connection to {there.address}: its certificate is not for 'b'")
            await logged(caplog, "no connection from b at 127.0.0.1: its certificate is not for 'b'")
    assert a.events == b.events == []


async def test_plaintext_on_a_tls_port_is_closed_and_logged(of_a: TlsFiles, caplog: pytest.LogCaptureFixture) -> None:
    a, plain, here, there = await pair(of_a, None)
    with trio.fail_after(5):
        async with running((a, here.listeners), (plain, there.listeners)):
            await answer_of(here.address, HELLO)
            await answer_of(here.address, b"GET / HTTP/1.1\r\n\r\n")
            await logged(caplog, "a connection from 127.0.0.1 was closed: TLS: ")
            await logged(caplog, f"no connection to {there.address}: ")
    assert a.events == plain.events == []


async def test_a_client_without_any_certificate_is_refused(of_a: TlsFiles, caplog: pytest.LogCaptureFixture) -> None:
    here = await new_listener("a")
    a = TransportNode("a", 1, [PeerAddress("b", "127.0.0.1", 1)], tls=of_a)
    arguments = ["openssl", "s_client", "-connect", f"127.0.0.1:{here.address.port}", "-quiet"]
    with trio.fail_after(5):
        async with running((a, here.listeners)):
            await trio.run_process(arguments, stdin=HELLO, capture_stdout=True, capture_stderr=True, check=False)
    assert a.events == []
    assert warnings(caplog) == ["a connection from 127.0.0.1 was closed: TLS: PEER_DID_NOT_RETURN_A_CERTIFICATE"]


async def test_changed_files_are_used_for_the_next_connection_and_a_half_changed_pair_is_not(
    authority: Authority, of_a: TlsFiles, caplog: pytest.LogCaptureFixture
) -> None:
    wrong, right = authority.files("elsewhere", called="rotating"), authority.files("b", called="right")
    a, b, here, there = await pair(of_a, wrong)
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, there.listeners)):
            await logged(caplog, "its certificate is not for 'b'")
            os.replace(right.certificate, wrong.certificate)
            await logged(caplog, "the files as they were before are used")
            assert a.events == b.events == []
            os.replace(right.key, wrong.key)
            await a.connected(b)
            await b.connected(a)


async def test_a_restarted_peer_is_met_again(of_a: TlsFiles, of_b: TlsFiles) -> None:
    a, b, here, there = await pair(of_a, of_b)
    later = TransportNode("b", 3, [here.address], tls=of_b)
    with trio.fail_after(5):
        async with running((a, here.listeners)):
            async with running((b, there.listeners)):
                await a.connected(b)
            await a.disconnected(b)
            async with running((later, (await rebind(there.address)).listeners)):
                await a.connected(later)


@pytest.mark.parametrize("missing", ["certificate", "key", "authority"])
def test_a_file_that_cannot_be_read_is_an_error_at_the_start_that_names_it(
    missing: str, of_a: TlsFiles, tmp_path: Path
) -> None:
    paths = {name: getattr(of_a, name) for name in ("certificate", "key", "authority")}
    with pytest.raises(TlsUnusable, match=rf"^the TLS file {tmp_path}/absent cannot be read: No such file"):
        TransportNode("a", 1, [], tls=TlsFiles(**paths | {missing: tmp_path / "absent"}))


def test_files_that_do_not_fit_or_are_no_certificates_are_an_error_at_the_start(
    of_a: TlsFiles, of_b: TlsFiles, tmp_path: Path
) -> None:
    with pytest.raises(TlsUnusable, match="is not usable: KEY_VALUES_MISMATCH"):
        TransportNode("a", 1, [], tls=TlsFiles(of_a.certificate, of_b.key, of_a.authority))
    empty = tmp_path / "empty"
    empty.touch()
    with pytest.raises(TlsUnusable, match=f"the TLS authority {empty} is not usable"):
        TransportNode("a", 1, [], tls=TlsFiles(of_a.certificate, of_a.key, empty))


def certificate(*alternatives: tuple[str, str], common_name: str = "n") -> Certificate:
    return {"subject": ((("commonName", common_name),),), "subjectAltName": alternatives}


@pytest.mark.parametrize(
    ("shown", "may"),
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
def test_a_name_or_its_host_must_be_in_the_certificate(shown: Certificate, may: bool) -> None:
    assert certifies(shown, "jobs-0", "jobs-0.jobs.default.svc.") is may


def test_an_address_of_the_certificate_counts_where_peers_are_configured_by_address() -> None:
    shown = certificate(("IP Address", "10.0.0.7"))
    assert certifies(shown, "jobs-0", "10.0.0.7")
    assert not certifies(shown, "jobs-0", "10.0.0.70")
