"""A client of the API server: pools connections, and keeps credentials current.

    credentials -> (token renewed) -> connection, idle or new -> head -> body -> pooled, or closed
         ^------ refused, or the connection failed ------'

Tokens expire, certificate authorities are replaced and servers move. So credentials are loaded again after a failure.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

import trio
lazy import h11

from slimjobs.core.orchestrators.kubernetes.api_server import access as kubernetes_access
from slimjobs.core.orchestrators.kubernetes.api_server.connection import (
    CHUNK_BYTES,
    CONNECTION_ERRORS,
    ApiConnection,
    connect,
)

CONNECT_SECONDS: Final = 5.0
IDLE_TIMEOUT_SECONDS: Final = 1.0
MAX_IDLE_CONNECTIONS: Final = 8

TOKEN_SECONDS: Final = 10.0
"""How long a token is used before it is read again. If it expires before that, the API server refuses it."""

_UNAUTHORIZED: Final = 401


class NoResponse(Exception):
    """The API server was not reached, or gave no complete response. The message says why. A retry may help."""


class ApiRequest(NamedTuple):
    """A request. `body` is JSON as it is sent."""

    method: str
    path: str
    body: bytes = b""
    content_type: str = ""


class StreamedResponse:
    """A response: its status, and a body that is still to be read. The caller must call `end`."""

    def __init__(self, head: h11.Response, connection: ApiConnection, release: Callable[[ApiConnection], None]) -> None:
        self.status = head.status_code
        self.retry_after = next((_seconds(value) for name, value in head.headers if name == b"retry-after"), None)
        self._connection = connection
        self._release = release

    async def read(self, max_bytes: int = CHUNK_BYTES) -> bytes:
        """The next chunk of the body. Empty at the end. Raises `NoResponse`."""
        try:
            return await self._connection.read(max_bytes)
        except CONNECTION_ERRORS as error:
            raise NoResponse(_reason(error)) from error

    def end(self) -> None:
        """Stop reading. The connection is kept if everything was read, and closed otherwise."""
        self._release(self._connection)


class _Credentials:
    """The API server's address and the credentials for it. Created in a thread: it reads files and may run a plugin."""

    def __init__(self, access: kubernetes_access.Access) -> None:
        self._configuration = access.load()
        self.target = kubernetes_access.connection_target(self._configuration)
        self.token = kubernetes_access.authorization_header(self._configuration)
        self.renewed_at = 0.0

    def read_token(self) -> str:
        return kubernetes_access.authorization_header(self._configuration)


class ApiClient:
    """A client of the API server. It runs one credential plugin at a time, even if that hangs."""

    def __init__(self, access: kubernetes_access.Access) -> None:
        self._access = access
        self._thread = trio.CapacityLimiter(1)
        self._loading = trio.Lock()
        self._credentials: _Credentials | None = None
        self._idle: list[ApiConnection] = []

    async def send(self, request: ApiRequest) -> StreamedResponse:
        """Send a request, and repeat it only if the credentials were refused. Raises `NoResponse`."""
        credentials = await self._load()
        response = await self._send(credentials, request)
        if response.status == _UNAUTHORIZED:
            response.end()
            response = await self._send(await self._load(rejected=credentials), request)
        return response

    def close(self) -> None:
        """Close all connections that are not in use. The others are closed when they are released."""
        self._credentials = None
        while self._idle:
            self._idle.pop().close()

    async def _send(self, credentials: _Credentials, request: ApiRequest) -> StreamedResponse:
        connection = await self._connection(credentials)
        headers = [("Host", credentials.target.authority), ("User-Agent", "slimjobs"), ("Accept", "application/json")]
        if credentials.token:
            headers.append(("Authorization", credentials.token))
        if request.body:
            headers += [("Content-Type", request.content_type), ("Content-Length", str(len(request.body)))]
        requested_at = trio.current_time()
        try:
            head = await connection.request(
                request.method, credentials.target.prefix + request.path, headers, request.body
            )
        except BaseException as error:
            connection.close()
            # If this connection failed or timed out, the idle ones are probably dead too. An early cancellation by the
            # caller says nothing about them.
            if isinstance(error, CONNECTION_ERRORS) or trio.current_time() - requested_at >= IDLE_TIMEOUT_SECONDS:
                self._invalidate(credentials)
            if not isinstance(error, CONNECTION_ERRORS):
                raise
            raise NoResponse(_reason(error)) from error

        def release(connection: ApiConnection) -> None:
            if self._credentials is credentials and len(self._idle) < MAX_IDLE_CONNECTIONS and connection.is_reusable:
                self._idle.append(connection)
            else:
                connection.close()

        return StreamedResponse(head, connection, release)

    async def _connection(self, credentials: _Credentials) -> ApiConnection:
        while self._idle:
            connection = self._idle.pop()
            if connection.is_reusable:
                return connection
            connection.close()
        with trio.move_on_after(CONNECT_SECONDS):
            try:
                return await connect(credentials.target)
            except CONNECTION_ERRORS as error:
                self._invalidate(credentials)
                raise NoResponse(_reason(error)) from error
        self._invalidate(credentials)
        raise NoResponse(f"no connection within {CONNECT_SECONDS:g} s")

    async def _load(self, rejected: _Credentials | None = None) -> _Credentials:
        """The current credentials. They are loaded if there are none, or if the server has refused the cached ones."""
        if (credentials := self._credentials) is None or credentials is rejected:
            async with self._loading:
                if (credentials := self._credentials) is None or credentials is rejected:
                    self.close()
                    credentials = self._credentials = await self._in_thread(lambda: _Credentials(self._access))
                    credentials.renewed_at = trio.current_time()
        if trio.current_time() - credentials.renewed_at > TOKEN_SECONDS:
            credentials.renewed_at = trio.current_time()  # meanwhile, others use the old one
            credentials.token = await self._in_thread(credentials.read_token)
        return credentials

    async def _in_thread[T](self, read: Callable[[], T]) -> T:
        try:
            return await trio.to_thread.run_sync(read, limiter=self._thread, abandon_on_cancel=True)
        except kubernetes_access.AccessUnusable as error:
            raise NoResponse(str(error)) from error

    def _invalidate(self, credentials: _Credentials) -> None:
        if self._credentials is credentials:
            self.close()


def _seconds(value: bytes) -> float | None:
    return float(value) if value.isdigit() else None


def _reason(error: BaseException) -> str:
    """The root cause as one line: trio only reports a broken connection, and has the reason as its cause."""
    while error.__cause__ is not None:
        error = error.__cause__
    return kubernetes_access.describe_error(error.exceptions[0] if isinstance(error, BaseExceptionGroup) else error)
