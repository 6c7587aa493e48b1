"""HTTP load from wrk, on keep-alive connections to a loopback port. Each client has one request at a time."""

from __future__ import annotations

import http.client
import json
import secrets
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import closing
from itertools import chain
from pathlib import Path
from typing import Any, Final, NamedTuple

import msgspec

from slimjobs.deploy.server.process import raise_descriptor_limit

HOST: Final = "127.0.0.1"
SCRIPT: Final = Path(__file__).with_suffix(".lua")
TIMEOUT_SECONDS: Final = 30
KEY: Final = "{key}"
"""Stands for 16 hexadecimal digits that differ in every request. They are also valid base64."""


class LoadError(Exception):
    """A measurement is void, because not every request succeeded."""


class HttpRequest(NamedTuple):
    """A request to a loopback port. The path, the body and the headers may contain `KEY`."""

    port: int
    method: str
    path: str
    body: str = ""
    headers: Mapping[str, str] = {}

    def send(self) -> Any:
        """Send it once, without wrk, and return the JSON of the response. For preparing and checking a measurement."""
        key = secrets.token_hex(8)
        path, body = self.path.replace(KEY, key), self.body.replace(KEY, key)
        headers = {name: value.replace(KEY, key) for name, value in self.headers.items()}
        with closing(http.client.HTTPConnection(HOST, self.port, timeout=TIMEOUT_SECONDS)) as connection:
            connection.request(self.method, path, body or None, headers)
            response = connection.getresponse()
            content = response.read()
        if not 200 <= response.status <= 299:
            raise LoadError(f"{self.method} {path}: {response.status} {content[:300].decode(errors='replace')}")
        return json.loads(content)


class WrkResult(msgspec.Struct, frozen=True):
    """What wrk.lua prints."""

    responses: int
    bytes: int
    duration_us: int
    p50_us: int
    p99_us: int
    refused: int
    socket_errors: int

    @property
    def rate(self) -> float:
        return 1e6 * self.responses / self.duration_us


def require_wrk() -> None:
    if shutil.which("wrk") is None:
        raise SystemExit("this benchmark needs wrk on the PATH (Debian: apt install wrk)")


def wrk(
    request: HttpRequest, clients: int, seconds: int, *, may_refuse: bool = False, ids: Sequence[str] = ()
) -> WrkResult:
    """Repeat the request for this long, with each of `ids` in turn for `{id}` in its path.

    Raises LoadError as `read_result` does.
    """
    raise_descriptor_limit(clients + 64)
    options = ["--threads=1", f"--connections={clients}", f"--duration={seconds}s", f"--timeout={TIMEOUT_SECONDS}s"]
    arguments = [secrets.token_hex(4), ",".join(ids), request.method, request.path, request.body]
    arguments += chain(*request.headers.items())
    command = ["wrk", *options, f"--script={SCRIPT}", f"http://{HOST}:{request.port}", "--", *arguments]
    process = subprocess.run(command, capture_output=True, text=True, errors="replace", check=False)
    return read_result(request, process, may_refuse=may_refuse)


def read_result(
    request: HttpRequest, process: subprocess.CompletedProcess[str], *, may_refuse: bool = False
) -> WrkResult:
    """The result in the output of wrk. Raises LoadError without responses, for a socket error, and for a refusal."""
    what = f"{request.method} {request.path}"
    try:
        result = msgspec.json.decode(process.stdout.strip().rpartition("\n")[2], type=WrkResult)
    except msgspec.DecodeError:
        raise LoadError(f"{what}: wrk failed: {process.stderr}") from None
    if (result.refused and not may_refuse) or result.socket_errors or not result.responses:
        counts = f"{result.responses} responses, {result.refused} of them not 2xx, {result.socket_errors} socket errors"
        raise LoadError(f"{what}: {counts}. {process.stderr}".strip())
    return result
