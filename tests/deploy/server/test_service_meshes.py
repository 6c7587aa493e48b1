"""A node in a pod behind mock sidecars. The pod's address is 127.0.1.1, and its network counts as internal."""

import json
import socket
import stat
import threading
from contextlib import contextmanager, suppress
from types import SimpleNamespace

import pytest

from slimjobs.deploy import local_token
from slimjobs.deploy.local_token import local_token_headers, write_local_token
from tests.deploy.support.pods import pod
from tests.support.http_requests import request
from tests.support.nodes import configuration, slimjobs
from tests.support.ports import free_port
from tests.timing import HANG_SECONDS

POD, OTHER_POD, EXTERNAL = "127.0.1.1", "127.0.1.2", "127.0.9.9"
SIDECARS = {"linkerd": POD, "istio": "127.0.0.6"}
"""The address from which each mesh's sidecar connects to the application."""
WARNING = "requests from this pod's own address"


def start_pod(directory):
    settings = {
        "KUBERNETES_SERVICE_HOST": "127.0.0.1",
        "SlimData__Peers": f"jobs=127.0.0.1:{free_port()}",
        "SlimFaas__HttpHost": POD,
        "SlimFaas__TrustedNetworks": "127.0.1.0/24,127.0.0.6/32",
        "SlimFaas__TrustedProxies": "127.0.1.0/24,127.0.0.6/32",
        "SlimFaas__JobsConfiguration": configuration(
            {"open": {"Command": ["true"]}, "closed": {"Command": ["true"], "Visibility": "Private"}}
        ),
    }
    return pod("jobs", directory / "data", directory / "no-service-account", settings)


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with start_pod(tmp_path_factory.mktemp("mesh")) as started:
        yield started.ready()
        started.stop()
        assert len(started.logged(WARNING)) <= 1, "it warns only once, however many tests have used a sidecar"


@contextmanager
def sidecar(source, port):
    """Pass one connection on unchanged, from this source address. Yields the sidecar's port."""

    def copy(reader, writer):
        with suppress(OSError):
            while data := reader.recv(65536):
                writer.sendall(data)
            writer.shutdown(socket.SHUT_WR)

    def serve():
        with listener.accept()[0] as outer, socket.create_connection((POD, port), 20, (source, 0)) as inner:
            responses = threading.Thread(target=copy, args=(inner, outer))
            responses.start()
            copy(outer, inner)
            responses.join()

    with socket.create_server((POD, 0)) as listener:
        listener.settimeout(HANG_SECONDS)
        thread = threading.Thread(target=serve)
        thread.start()
        yield listener.getsockname()[1]
        thread.join()


def status(port, source, method, path, headers=()):
    return request(port, method, path, headers=dict(headers), host=POD, source=source).status


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("mesh", SIDECARS)
@pytest.mark.parametrize(
    "headers",
    [{}, {"X-Forwarded-For": OTHER_POD}, {"Forwarded": f"for={OTHER_POD}"}, {"X-SlimFaas-Local-Token": "0" * 64}],
    ids=str,
)
def test_external_caller_behind_sidecar_stays_external(node, mesh, headers):
    for method, path, expected in (("POST", "/job/closed", 403), ("GET", "/cluster", 403), ("POST", "/job/open", 202)):
        with sidecar(SIDECARS[mesh], node.port) as port:
            assert status(port, EXTERNAL, method, path, headers) == expected
    node.expect_log(WARNING)


def test_direct_callers_are_trusted_by_address(node):
    assert status(node.port, OTHER_POD, "GET", "/cluster") == 200
    assert status(node.port, EXTERNAL, "GET", "/cluster") == 403
    assert status(node.port, OTHER_POD, "GET", "/cluster", {"X-Forwarded-For": EXTERNAL}) == 403


def cluster_status(node, directory):
    in_pod = {"SlimData__Directory": str(directory), "KUBERNETES_SERVICE_HOST": "127.0.0.1"}
    return slimjobs("cluster", "status", "--json", "--url", node.url, **in_pod)


def test_local_command_needs_the_token(node, tmp_path):
    assert json.loads(cluster_status(node, node.directory).stdout)["Leader"] == "jobs"
    assert "403" in cluster_status(node, tmp_path).stderr


@pytest.mark.parametrize(("peer", "is_sent"), [("10.0.0.7", True), ("127.0.0.1", True), ("10.0.0.8", False)])
def test_local_token_is_sent_only_inside_the_pod(peer, is_sent, tmp_path, monkeypatch):
    token = write_local_token(tmp_path)
    monkeypatch.setenv("SlimData__Directory", str(tmp_path))
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "10.0.0.1")
    connection = SimpleNamespace(getpeername=lambda: (peer, 5000), getsockname=lambda: ("10.0.0.7", 40000))
    assert list(local_token_headers(connection).values()) == [token] * is_sent


@pytest.mark.parametrize("in_container", [True, False])
def test_outside_a_pod_the_local_token_is_sent_only_in_a_container(in_container, tmp_path, monkeypatch):
    token = write_local_token(tmp_path)
    monkeypatch.setenv("SlimData__Directory", str(tmp_path))
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    monkeypatch.setattr(local_token, "in_container", lambda: in_container)
    connection = SimpleNamespace(getpeername=lambda: ("127.0.0.1", 5000), getsockname=lambda: ("127.0.0.1", 40000))
    assert list(local_token_headers(connection).values()) == [token] * in_container


@pytest.mark.slow
@pytest.mark.real_start
def test_local_token_is_private_and_rotates(tmp_path):
    tokens = []
    for _ in range(2):
        with start_pod(tmp_path) as started:
            file = started.ready().directory / "local-token"
            tokens.append(file.read_text())
            assert stat.S_IMODE(file.stat().st_mode) == 0o600
            responses = [status(started.port, POD, "GET", "/cluster", {"X-SlimFaas-Local-Token": t}) for t in tokens]
            file.chmod(0o660)  # as the kubelet does for a volume with an fsGroup
    assert responses == [403, 200]
