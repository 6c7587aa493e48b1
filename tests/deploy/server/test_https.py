"""A real node that serves HTTPS, and the command line against it."""

from __future__ import annotations

import socket
import ssl
import time

import pytest

from slimjobs.deploy.exits import ExitCode
from slimjobs.http.server.listener import GRACE_SECONDS
from tests.eventlog.transport.support.certificates import Authority
from tests.support.nodes import STOP_SECONDS, node, slimjobs
from tests.support.processes import memory_mib

pytestmark = pytest.mark.slow


@pytest.mark.real_start
def test_commands_reach_a_node_with_a_private_ca(tmp_path):
    authority = Authority(tmp_path)
    files = authority.files("localhost")
    own = {"SlimFaas__HttpTlsCertificate": str(files.certificate), "SlimFaas__HttpTlsKey": str(files.key)}
    trusting = {"SLIMJOBS_CA_FILE": str(files.authority)}
    with node(tmp_path / "data", {"greet": {"Command": ["echo"]}}, **own) as served:
        named = served.url.replace("https://127.0.0.1", "https://localhost")
        assert slimjobs("run", "greet", "hello", "--logs", "--url", named, **trusting).stdout == "hello\n"
        assert "Succeeded" in slimjobs("list", "greet", "--url", served.url, **own).stdout  # as in the node's pod
        for url, environment, code, message in (
            (named, {}, ExitCode.FAILED, "for a private CA, set SLIMJOBS_CA_FILE"),
            (served.url, trusting, ExitCode.FAILED, "not valid for '127.0.0.1'"),
            (
                served.url,
                {"SlimFaas__HttpTlsCertificate": str(authority.files("other").certificate)},
                ExitCode.FAILED,
                "no trusted",
            ),
            (named, {"SLIMJOBS_CA_FILE": str(files.key)}, ExitCode.USAGE, "no certificate in PEM format"),
            (named.replace("https", "http"), {}, ExitCode.USAGE, "This port serves HTTPS"),
        ):
            failed = slimjobs("list", "greet", "--url", url, **environment)
            assert (failed.returncode, message in failed.stderr) == (code, True), failed.stderr
        context = ssl.create_default_context(cafile=files.authority)
        context.set_alpn_protocols(["h2"])
        with context.wrap_socket(
            socket.create_connection(("127.0.0.1", served.port)), server_hostname="localhost"
        ) as tls:
            assert tls.recv(9)[3] == 4  # SETTINGS: HTTP/2 loads although its modules were hidden at the start
        assert served.stop_within(STOP_SECONDS) == 0
    assert "https://127.0.0.1:5000" in slimjobs("list", "--help", **own).stdout


@pytest.mark.real_start
def test_ended_connections_do_not_add_up_in_memory(tmp_path):
    """Each leaves a reference cycle of few objects, which holds OpenSSL's buffers until the garbage collector runs."""
    files = Authority(tmp_path).files("localhost")
    own = {"SlimFaas__HttpTlsCertificate": str(files.certificate), "SlimFaas__HttpTlsKey": str(files.key)}
    context = ssl.create_default_context(cafile=files.authority)

    def probe(port):
        with context.wrap_socket(socket.create_connection(("127.0.0.1", port)), server_hostname="localhost") as tls:
            tls.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            tls.sendall(b"GET /health HTTP/1.1\r\nhost: localhost\r\n\r\n")
            assert tls.recv(12) == b"HTTP/1.1 200"

    with node(tmp_path / "data", **own) as served:
        probe(served.port)
        before = memory_mib(served.popen.pid, "RssAnon")
        growth = 0
        for _ in range(400):
            probe(served.port)
            growth = max(growth, memory_mib(served.popen.pid, "RssAnon") - before)
    assert growth < 6


def test_node_does_not_start_with_a_wrong_certificate(tmp_path):
    missing = {"SlimFaas__HttpTlsCertificate": str(tmp_path / "tls.crt"), "SlimData__Directory": str(tmp_path)}
    for settings, message in (
        (missing, "set both or neither"),
        ({**missing, "SlimFaas__HttpTlsKey": "k"}, "cannot read"),
    ):
        failed = slimjobs("serve", SlimFaas__HttpPort="0", **settings)
        assert (failed.returncode, message in failed.stderr) == (ExitCode.USAGE, True), failed.stderr


def test_sigterm_ends_a_node_whose_client_never_reads(tmp_path):
    with node(tmp_path) as served, socket.socket() as client:
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        client.connect(("127.0.0.1", served.port))
        client.sendall(b"GET /openapi.json HTTP/1.1\r\nhost: x\r\n\r\n" * 500)
        assert client.recv(12, socket.MSG_PEEK) == b"HTTP/1.1 200"
        counts = [None]

        def has_stopped_responding():
            counts.append([line for line in served.get("/metrics").splitlines() if "/openapi.json" in line])
            return counts[-1] == counts[-2]

        served.until(has_stopped_responding, "the node's write blocks", pause=0.3)
        stopped = time.monotonic()
        assert served.stop_within(STOP_SECONDS) == 0
        assert time.monotonic() - stopped >= GRACE_SECONDS
