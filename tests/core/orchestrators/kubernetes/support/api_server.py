"""An HTTPS API server for StatefulSets. Tests set its responses, and it remembers every request."""

from __future__ import annotations

import json
import ssl
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Final, NamedTuple

import pytest

from tests.eventlog.transport.support.certificates import KEY, openssl
from tests.mock_server import MockServer


class CannedResponse(NamedTuple):
    """A response. A body of bytes is sent unchanged, any other as JSON. None: no response at all."""

    status: int
    body: bytes | Mapping[str, object] | None


def stateful_set(replicas: int = 3, **spec: object) -> CannedResponse:
    return CannedResponse(
        200, {"kind": "StatefulSet", "spec": {"serviceName": "nodes", "replicas": replicas, "template": {}} | spec}
    )


def refused(status: int, reason: str, message: str, **details: str) -> CannedResponse:
    return CannedResponse(status, {"kind": "Status", "reason": reason, "message": message, "details": details})


def not_found(name: str = "slimjobs") -> CannedResponse:
    return refused(404, "NotFound", f'statefulsets.apps "{name}" not found', name=name)


FORBIDDEN: Final = refused(403, "Forbidden", "cannot get resource statefulsets", name="slimjobs")
SILENCE: Final = CannedResponse(0, None)


class RecordedRequest(NamedTuple):
    path: str
    authorization: str


class Certificate(NamedTuple):
    """A self-signed certificate for `localhost`, with the key usages that Python 3.13 requires of an authority."""

    file: Path
    key: Path

    @classmethod
    def made(cls, directory: Path) -> Certificate:
        made = cls(directory / "localhost.pem", directory / "localhost.key")
        use = ("-addext", "subjectAltName=DNS:localhost", "-addext", "keyUsage=critical,digitalSignature,keyCertSign")
        openssl("req", "-x509", *KEY, "-keyout", made.key, "-out", made.file, "-subj", "/CN=localhost", *use)
        return made


class ApiServer:
    """The server. It gives its responses in order, and repeats the last one."""

    def __init__(self, certificate: Certificate, directory: Path) -> None:
        self.service_account = directory
        self.responses = [stateful_set()]
        self.requests: list[RecordedRequest] = []
        self.ended = threading.Event()
        (directory / "ca.crt").write_bytes(certificate.file.read_bytes())
        (directory / "token").write_text("a-token\n")
        (directory / "namespace").write_text("demo\n")
        self._server = MockServer(self._handler())
        self._server.daemon_threads = False
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*certificate)
        self._server.socket = context.wrap_socket(self._server.socket, server_side=True)

    @property
    def environment(self) -> dict[str, str]:
        """The variables by which a pod finds this server."""
        return {
            "KUBERNETES_SERVICE_HOST": "localhost",
            "KUBERNETES_SERVICE_PORT": str(self._server.server_address[1]),
        }

    def respond_with(self, *responses: CannedResponse) -> None:
        self.responses = [*responses]

    @contextmanager
    def running(self) -> Iterator[None]:
        thread = threading.Thread(target=self._server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield
        finally:
            self.ended.set()
            self._server.shutdown()
            thread.join()
            self._server.server_close()

    def respond(self, request: RecordedRequest) -> CannedResponse:
        self.requests.append(request)
        return self.responses.pop(0) if len(self.responses) > 1 else self.responses[0]

    def _handler(self) -> type[BaseHTTPRequestHandler]:
        server = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                status, body = server.respond(RecordedRequest(self.path, self.headers["Authorization"]))
                if body is None:
                    server.ended.wait()
                    return
                content = body if isinstance(body, bytes) else json.dumps(body).encode()
                self.send_response(status)
                self.send_header("Content-Length", str(len(content)))
                self.end_headers()
                self.wfile.write(content)

            def log_message(self, format: str, *arguments: object) -> None:
                pass

        return Handler


@pytest.fixture
def api(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ApiServer]:
    """A server that runs during the test. It knows one StatefulSet with three replicas."""
    monkeypatch.setenv("no_proxy", "localhost")
    directory = tmp_path / "serviceaccount"
    directory.mkdir()
    server = ApiServer(Certificate.made(tmp_path), directory)
    with server.running():
        yield server
