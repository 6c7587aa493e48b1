"""A mock of the Kubernetes API server. Tests set its responses, and send the lines of its watches one by one."""

from __future__ import annotations

import json
import queue
import threading
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final, NamedTuple
from urllib.parse import parse_qsl, urlsplit

import trio

from tests.support.mock_server import MockHandler, MockServer

JOBS: Final = "/apis/batch/v1/namespaces/demo/jobs"
PODS: Final = "/api/v1/namespaces/demo/pods"
SECONDS: Final = 20.0


class RecordedRequest(NamedTuple):
    method: str
    path: str
    query: Mapping[str, str]
    content_type: str
    body: Any
    authorization: str | None


class CannedResponse(NamedTuple):
    """A response. A body of bytes is sent unchanged, any other as JSON."""

    status: int
    body: Any


def listing(*items: object) -> CannedResponse:
    return CannedResponse(200, {"metadata": {"resourceVersion": "1"}, "items": items})


def refused(status: int, reason: str, message: str, name: str = "") -> CannedResponse:
    return CannedResponse(
        status, {"kind": "Status", "reason": reason, "message": message, "details": {"name": name} if name else {}}
    )


def stateful_set(replicas: int = 3, **spec: object) -> CannedResponse:
    return CannedResponse(
        200, {"kind": "StatefulSet", "spec": {"serviceName": "nodes", "replicas": replicas, "template": {}} | spec}
    )


def not_found(name: str = "slimjobs") -> CannedResponse:
    return refused(404, "NotFound", f'statefulsets.apps "{name}" not found', name)


FORBIDDEN: Final = refused(403, "Forbidden", "cannot get resource statefulsets", "slimjobs")
SILENCE: Final = CannedResponse(0, None)
_WATCH: Final = CannedResponse(200, None)


class ApiServer(MockServer):
    """Records its `requests`, and looks up `responses` by method and path. At first there are no Jobs and pods.

    While `free` is not set, it responds only to watches.
    """

    def __init__(self, tls: tuple[Path, Path] | None = None) -> None:
        super().__init__(_Handler, tls)
        self.responses: dict[tuple[str, str], CannedResponse] = {("GET", JOBS): listing(), ("GET", PODS): listing()}
        self.requests: list[RecordedRequest] = []
        self.free = threading.Event()
        self.free.set()
        self._watches: dict[str, queue.SimpleQueue[bytes]] = {}
        self._watched = threading.Condition()
        self._sequence: list[CannedResponse] = []

    def respond_with(self, *responses: CannedResponse) -> None:
        """Give these responses in order, whatever the request, and repeat the last one."""
        self._sequence = [*responses]

    def respond(self, request: RecordedRequest) -> CannedResponse:
        if self._sequence:
            return self._sequence.pop(0) if len(self._sequence) > 1 else self._sequence[0]
        if "watch" in request.query:
            return _WATCH
        self.free.wait(SECONDS)
        return self.responses.get((request.method, request.path), refused(404, "NotFound", "not found"))

    def lists(self, path: str) -> int:
        """How often this path was listed."""
        return sum(request.path == path and "watch" not in request.query for request in self.requests)

    async def send_events(self, path: str, kind: str, *items: Mapping[str, object]) -> None:
        """Send changes in one chunk in the watch on this path, as soon as there is one."""
        lines = b"".join(json.dumps({"type": kind, "object": item}).encode() + b"\n" for item in items)
        (await trio.to_thread.run_sync(self._watch, path)).put(lines)

    async def forget(self, path: str, why: str) -> None:
        """Let the watch on this path fail because its resource version is too old."""
        await self.send_events(path, "ERROR", {"kind": "Status", "code": 410, "message": why})

    def shutdown(self) -> None:
        self.free.set()
        with self._watched:
            for watch in self._watches.values():
                watch.put(b"")
        super().shutdown()

    def _watch(self, path: str) -> queue.SimpleQueue[bytes]:
        with self._watched:
            assert self._watched.wait_for(lambda: path in self._watches, SECONDS), f"nobody watches {path}"
            return self._watches[path]

    def serve_watch(self, path: str, write: Callable[[bytes], object]) -> None:
        """Write the lines that the test sends, until a newer watch on this path replaces this one."""
        watch: queue.SimpleQueue[bytes] = queue.SimpleQueue()
        with self._watched:
            if path in self._watches:
                self._watches[path].put(b"")
            self._watches[path] = watch
            self._watched.notify_all()
        try:
            while line := watch.get():
                write(line)
        finally:
            with self._watched:
                if self._watches.get(path) is watch:
                    del self._watches[path]


class _Handler(MockHandler):
    server: ApiServer

    def do_GET(self) -> None:
        target = urlsplit(self.path)
        request = RecordedRequest(
            method=self.command,
            path=target.path,
            query=dict(parse_qsl(target.query)),
            content_type=self.headers["Content-Type"] or "",
            body=json.loads(self.read_body() or b"null"),
            authorization=self.headers["Authorization"],
        )
        self.server.requests.append(request)
        response = self.server.respond(request)
        if response is SILENCE:
            self.server.closed.wait()
        elif response is _WATCH:
            self.send_response(200)
            self.end_headers()
            self.server.serve_watch(request.path, self.wfile.write)
        else:
            self.respond(*response)

    do_POST = do_PATCH = do_DELETE = do_GET


def write_kubeconfig(
    file: Path, url: str, user: Mapping[str, object] | None = None, authority: Path | None = None
) -> Path:
    """Write a kubeconfig for the server at this URL, and return its path. The default user has the token `test`."""
    trusted = {} if authority is None else {"certificate-authority": str(authority)}
    kubeconfig = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "test",
        "clusters": [{"name": "test", "cluster": {"server": url, **trusted}}],
        "users": [{"name": "test", "user": {"token": "test"} if user is None else user}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
    }
    file.write_text(json.dumps(kubeconfig))
    return file
