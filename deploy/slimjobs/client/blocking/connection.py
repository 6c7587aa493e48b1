"""One HTTP/1.1 connection, on `http.client`."""

from __future__ import annotations

import http.client
import ssl
import weakref
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from email.message import Message

from ..connector import Connector
from ..transport import BLOCK_BYTES, NodeAddress, OutgoingRequest, is_open_and_silent


class Connection:
    """A connection to a node. Its methods raise `OSError`. If it is dropped, it closes without a `ResourceWarning`."""

    def __init__(self, node: NodeAddress, connector: Connector) -> None:
        self.node, self._connector = node, connector
        self._http = http.client.HTTPConnection(node.host, node.port)
        self._http.default_port = node.default_port
        self._response: http.client.HTTPResponse | None = None
        self._is_complete = False

    def connect(self, timeout: float) -> None:
        self._http.timeout = timeout
        self._http.connect()
        if self.node.secure:
            self._http.sock = self._connector.start_tls(self._http.sock, self.node.host)
        self._socket = self._http.sock  # `http.client` forgets it at a response that ends the connection
        # Not `self._http.close`: at exit, that would wait for a daemon thread that is reading a response.
        weakref.finalize(self, self._http.sock.close)

    def credentials(self) -> Mapping[str, str]:
        return self._connector.credentials(self._http.sock)

    def send(self, request: OutgoingRequest, headers: Mapping[str, str]) -> tuple[int, Message]:
        """Send a request, and return the status and the headers of its response."""
        self._is_complete = False
        self._http.sock.settimeout(request.timeout)
        with _as_os_error():
            # A proxy may refuse a large body and close the connection before all is sent. Its response says why.
            with suppress(ConnectionError, ssl.SSLEOFError):
                self._http.request(request.method, self.node.path + request.path, request.content, headers)
            self._response = self._http.getresponse()
        return self._response.status, self._response.headers

    def read(self) -> bytes:
        """The next block of the response's body; empty at its end."""
        assert self._response is not None
        with _as_os_error():
            block = self._response.read1(BLOCK_BYTES)
        if not block:
            if self._response.length:  # `read1` does not notice this
                raise ConnectionError(f"{self._response.length} more bytes expected")
            self._response.close()
            self._is_complete = True
        return block

    def remove_timeout(self) -> None:
        """Let the rest of this response be silent for any time."""
        self._socket.settimeout(None)

    def is_reusable(self) -> bool:
        return self._is_complete and self._http.sock is not None and is_open_and_silent(self._http.sock)

    def close(self) -> None:
        self._http.close()
        if self._response is not None:
            self._response.close()


@contextmanager
def _as_os_error() -> Iterator[None]:
    try:
        yield
    except http.client.HTTPException as error:
        raise ConnectionError(str(error)) from error
