"""The client of the Docker Engine API, on a Unix socket.

Each request has a connection of its own. That costs little beside a container, and tells for certain whether a failed
request was sent. Nothing is repeated here: only the caller knows whether that is safe.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager, closing
from typing import Final
from urllib.parse import urlencode

import msgspec
import trio

from slimjobs.core.orchestrators.containers import objects
from slimjobs.core.orchestrators.errors import EngineAddressInvalid
from slimjobs.core.orchestrators.kubernetes.api_server.connection import CONNECTION_ERRORS, ApiConnection

DEFAULT_SOCKET: Final = "/var/run/docker.sock"
PREFERRED_MINOR_VERSION: Final = 44
"""The preferred version of the Engine API is 1.44.

Docker 29 refuses older versions, and Docker 20.10 refuses those after 1.41. So `ping` asks what the engine supports.
"""

TIMEOUT_SECONDS: Final = 120.0
PING_SECONDS: Final = 10.0
RETRY_SECONDS: Final = 0.5
MAX_BODY_BYTES: Final = 8 << 20
MAX_MESSAGE_CHARACTERS: Final = 1000


class EngineError(Exception):
    """A request has failed. Unless a subclass says more, it may or may not have taken effect."""


class EngineUnreachable(EngineError):
    """The request was not sent."""


class EngineRefusal(EngineError):
    """The engine has responded with an error. The message is the engine's."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message.strip()[:MAX_MESSAGE_CHARACTERS] or f"status {status}")
        self.status = status

    @property
    def is_name_conflict(self) -> bool:
        return self.status == 409 or "already in use" in str(self)  # Podman 4 responds with 500

    @property
    def is_missing_image(self) -> bool:
        return self.status == 404 and "image" in str(self).lower()


def socket_path(environment: Mapping[str, str]) -> str:
    """The engine's socket according to DOCKER_HOST. Raises `EngineAddressInvalid`."""
    address = environment.get("DOCKER_HOST", "").strip()
    if address and not re.fullmatch("unix://.+", address):
        raise EngineAddressInvalid(f"DOCKER_HOST must name a Unix socket, such as unix://{DEFAULT_SOCKET}")
    return address.removeprefix("unix://") or DEFAULT_SOCKET


class Engine:
    """An engine, which need not be reachable. Every request may raise `EngineError`."""

    def __init__(self, path: str) -> None:
        self.is_podman = False
        self._path = path
        self._reading_inspection = trio.Semaphore(2)  # each has all arguments and variables of its container
        self._newest_version = 0
        self._version_prefix = ""

    async def ping(self) -> None:
        """Check that the engine responds, and agree on a version of the API."""
        async with self._connection(PING_SECONDS) as connection:
            response = await connection.request("GET", "/_ping", [("Host", "localhost")])
        headers = dict(response.headers)
        newest = _minor_version(headers.get(b"api-version", b"").decode("latin-1"))
        if not newest:
            raise EngineUnreachable(self._describe("it does not speak the Docker Engine API"))
        self.is_podman = b"libpod-api-version" in headers
        if newest != self._newest_version:
            oldest = await self._oldest_version() if newest > PREFERRED_MINOR_VERSION else 0
            self._version_prefix = f"/v1.{max(oldest, min(newest, PREFERRED_MINOR_VERSION))}"
            self._newest_version = newest

    @asynccontextmanager
    async def stream(
        self,
        method: str,
        target: str,
        body: bytes = b"",
        headers: Mapping[str, str] | None = None,
        seconds: float = TIMEOUT_SECONDS,
    ) -> AsyncIterator[ApiConnection]:
        """A successful response, whose body is to be read. `seconds` limits the whole block."""
        if not self._version_prefix:
            await self.ping()
        own = {"Host": "localhost", "Content-Type": "application/json", "Content-Length": str(len(body))}
        async with self._connection(seconds) as connection:
            fields = [*{**own, **(headers or {})}.items()]
            response = await connection.request(method, self._version_prefix + target, fields, body)
            if response.status_code >= 300 and response.status_code != 304:  # 304: already started or stopped
                raise EngineRefusal(response.status_code, _message(await read_body(connection)))
            yield connection

    async def call(self, method: str, target: str, body: object = None, seconds: float = TIMEOUT_SECONDS) -> bytes:
        """Send a request, with a body as JSON, and return the body of its response."""
        content = b"" if body is None else msgspec.json.encode(body)
        async with self.stream(method, target, content, seconds=seconds) as response:
            return await read_body(response)

    async def create(self, name: str, request: object) -> str:
        """Create a container, and return its id."""
        response = await self.call("POST", f"/containers/create?name={name}", request)
        return self._decode(response, objects.ListedContainer).id

    async def inspect(self, container: str) -> objects.InspectedContainer | None:
        """The container with this id or name; None if there is none."""
        try:
            async with self.stream("GET", f"/containers/{container}/json") as response, self._reading_inspection:
                return self._decode(await read_body(response), objects.InspectedContainer)
        except EngineRefusal as refusal:
            if refusal.status != 404:
                raise
            return None

    async def podman_state(self, container: str) -> objects.PodmanState:
        """The part of a container's state that Podman's compatible API leaves out."""
        async with self.stream("GET", f"/libpod/containers/{container}/json") as response, self._reading_inspection:
            return self._decode(await read_body(response), objects.PodmanContainer).state

    async def repository_digests(self, image_id: str) -> list[str]:
        """The names of the form `REPOSITORY@DIGEST` that an image has."""
        response = await self.call("GET", f"/images/{image_id}/json")
        return self._decode(response, objects.InspectedImage).repo_digests or []

    async def labelled(self, key: str, value: str) -> list[objects.ListedContainer]:
        """All containers with this label, running or not."""
        response = await self.call("GET", f"/containers/json?all=1&{filters(label=[f'{key}={value}'])}")
        listed = self._decode(response, list[objects.ListedContainer])
        return [each for each in listed if (each.labels or {}).get(key) == value]

    async def remove(self, container: str) -> None:
        """Kill and remove a container with its anonymous volumes, if it exists."""
        try:
            await self.call("DELETE", f"/containers/{container}?force=1&v=1")
        except EngineRefusal as refusal:
            if refusal.status != 404:
                raise

    async def _oldest_version(self) -> int:
        """The oldest minor API version that the engine supports. 0 if the request is refused, as by a proxy."""
        async with self._connection(PING_SECONDS) as connection:
            if (await connection.request("GET", "/version", [("Host", "localhost")])).status_code != 200:
                return 0
            return _minor_version(self._decode(await read_body(connection), objects.EngineVersion).oldest_api)

    @asynccontextmanager
    async def _connection(self, seconds: float) -> AsyncIterator[ApiConnection]:
        try:
            socket = await trio.open_unix_socket(self._path)
        except OSError as error:
            raise EngineUnreachable(self._describe(error.strerror or str(error))) from None
        try:
            with closing(ApiConnection(socket, socket)) as connection, trio.fail_after(seconds):
                yield connection
        except trio.TooSlowError:
            raise EngineError(self._describe("it did not respond in time")) from None
        except CONNECTION_ERRORS:
            raise EngineError(self._describe("the connection broke")) from None

    def _decode[T](self, body: bytes, kind: type[T]) -> T:
        try:
            return msgspec.json.decode(body, type=kind)
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            raise EngineError(self._describe(f"its response cannot be read: {error}")) from None

    def _describe(self, cause: str) -> str:
        return f"the container engine at {self._path} is unavailable: {cause}"


async def until_answered[T](request: Callable[[], Awaitable[T]]) -> T:
    """Repeat an idempotent request until the engine responds. Raises `EngineRefusal`."""
    while True:
        try:
            return await request()
        except EngineRefusal:
            raise
        except EngineError:
            await trio.sleep(RETRY_SECONDS)


async def read_body(response: ApiConnection, max_bytes: int = MAX_BODY_BYTES) -> bytes:
    """Read the body of a response. Reading stops after about `max_bytes`."""
    body = bytearray()
    while len(body) < max_bytes and (chunk := await response.read()):
        body += chunk
    return bytes(body)


def filters(**values: list[str]) -> str:
    """The query parameter that selects containers or events."""
    return urlencode({"filters": msgspec.json.encode(values)})


def _minor_version(version: str) -> int:
    return int(match[1]) if (match := re.fullmatch(r"1\.([0-9]{1,4})", version)) else 0


def _message(body: bytes) -> str:
    try:
        return str(msgspec.json.decode(body)["message"])
    except msgspec.DecodeError, UnicodeDecodeError, LookupError, TypeError:
        return body.decode(errors="replace")
