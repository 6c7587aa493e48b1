"""A small API server for Jobs and pods. Tests set its responses, and send the lines of its watches one by one.

It remembers every request. While `free` is not set, it responds only to watches.
"""

from __future__ import annotations

import json
import queue
import threading
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Any, Final, NamedTuple
from urllib.parse import parse_qsl, urlsplit

import trio

from slimjobs.core.orchestrators.kubernetes.access import find_access
from slimjobs.core.orchestrators.kubernetes.api import Api, open_api
from slimjobs.core.orchestrators.kubernetes.jobs import KubernetesJobs, open_jobs
from slimjobs.core.orchestrators.kubernetes.ownership import Ownership
from tests.mock_server import MockServer

JOBS: Final = "/apis/batch/v1/namespaces/demo/jobs"
PODS: Final = "/api/v1/namespaces/demo/pods"
SECONDS: Final = 20.0


class RecordedRequest(NamedTuple):
    method: str
    path: str
    query: Mapping[str, str]
    content_type: str
    body: Any


class CannedResponse(NamedTuple):
    """A response. A body of bytes is sent unchanged, any other as JSON."""

    status: int
    body: Any


def listing(*items: object) -> CannedResponse:
    return CannedResponse(200, {"metadata": {"resourceVersion": "1"}, "items": items})


def refused(status: int, reason: str, message: str, name: str = "") -> CannedResponse:
    return CannedResponse(status, {"kind": "Status", "reason": reason, "message": message, "details": {"name": name}})


class FakeApi:
    """The server. Without a response set, there are no Jobs and pods, and any other path is not found."""

    def __init__(self) -> None:
        self.responses: dict[tuple[str, str], CannedResponse] = {("GET", JOBS): listing(), ("GET", PODS): listing()}
        self.requests: list[RecordedRequest] = []
        self.free = threading.Event()
        self.free.set()
        self._watches: dict[str, queue.SimpleQueue[bytes]] = {}
        self._watched = threading.Condition()
        self._server = MockServer(self._handler())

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

    @contextmanager
    def running(self) -> Iterator[str]:
        """Run the server while the block runs. Yields its address."""
        thread = threading.Thread(target=self._server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield f"http://127.0.0.1:{self._server.server_address[1]}"
        finally:
            self.free.set()
            with self._watched:
                for watch in self._watches.values():
                    watch.put(b"")
            self._server.shutdown()
            thread.join()
            self._server.server_close()

    def _watch(self, path: str) -> queue.SimpleQueue[bytes]:
        with self._watched:
            assert self._watched.wait_for(lambda: path in self._watches, SECONDS), f"nobody watches {path}"
            return self._watches[path]

    def _begin_watch(self, path: str) -> queue.SimpleQueue[bytes]:
        watch: queue.SimpleQueue[bytes] = queue.SimpleQueue()
        with self._watched:
            if path in self._watches:
                self._watches[path].put(b"")
            self._watches[path] = watch
            self._watched.notify_all()
        return watch

    def _end_watch(self, path: str, watch: queue.SimpleQueue[bytes]) -> None:
        with self._watched:
            if self._watches.get(path) is watch:
                del self._watches[path]

    def _handler(self) -> type[BaseHTTPRequestHandler]:
        server = self

        class Handler(BaseHTTPRequestHandler):
            def respond(self) -> None:
                where = urlsplit(self.path)
                content = self.rfile.read(int(self.headers["Content-Length"] or 0))
                body = json.loads(content) if content else None
                kind = self.headers["Content-Type"] or ""
                request = RecordedRequest(str(self.command), where.path, dict(parse_qsl(where.query)), kind, body)
                server.requests.append(request)
                if "watch" in request.query:
                    self.watch(request.path)
                    return
                server.free.wait(SECONDS)
                canned = server.responses.get((request.method, request.path), refused(404, "NotFound", "not found"))
                text = canned.body if isinstance(canned.body, bytes) else json.dumps(canned.body).encode()
                self.send_response(canned.status)
                self.send_header("Content-Length", str(len(text)))
                self.end_headers()
                self.wfile.write(text)

            do_GET = do_POST = do_PATCH = do_DELETE = respond

            def watch(self, path: str) -> None:
                self.send_response(200)
                self.end_headers()
                lines = server._begin_watch(path)
                try:
                    while line := lines.get():
                        self.wfile.write(line)
                finally:
                    server._end_watch(path, lines)

            def log_message(self, format: str, *arguments: object) -> None:
                pass

        return Handler


@asynccontextmanager
async def jobs_of(api: FakeApi, directory: Path, ownership=Ownership) -> AsyncIterator[KubernetesJobs]:
    """The orchestrator, connected to this server, in the namespace `demo`."""
    async with connected_to(api, directory) as opened, open_jobs(opened, "demo", ownership) as jobs:
        yield jobs


@asynccontextmanager
async def connected_to(api: FakeApi, directory: Path) -> AsyncIterator[Api]:
    """Run the server, and open a client of it."""
    with api.running() as address:
        kubeconfig = directory / "kubeconfig"
        kubeconfig.write_text(
            json.dumps(
                {
                    "apiVersion": "v1",
                    "kind": "Config",
                    "current-context": "test",
                    "clusters": [{"name": "test", "cluster": {"server": address}}],
                    "users": [{"name": "test", "user": {"token": "a-token"}}],
                    "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
                }
            )
        )
        access = find_access({"KUBECONFIG": str(kubeconfig)}, directory)
        async with open_api(access) as opened:
            yield opened
