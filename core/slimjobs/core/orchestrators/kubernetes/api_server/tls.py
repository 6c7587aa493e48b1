"""The client's side of TLS, which returns all records that have arrived together.

The API server sends each change of a watch as a record of its own. Trio's `SSLStream` returns one record a call, after
several passes of its loop, and does not tell whether more have arrived. So changes could not be batched.
"""

from __future__ import annotations

import ssl
from typing import Final

import trio

_RECORD_BYTES: Final = 16 << 10
"""The most that a record holds (RFC 8446 §5.1)."""


class TlsStream:
    """TLS on a socket, for one task at a time, with a server that must prove to have `name`.

    Methods raise `ssl.SSLError`, and what the socket raises. After that, or a cancellation, close the socket.
    """

    def __init__(self, socket: trio.SocketStream, context: ssl.SSLContext, name: str) -> None:
        self._socket = socket
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_hostname=name)
        self._failure: ssl.SSLError | None = None

    async def do_handshake(self) -> None:
        """Agree on keys, and check the server's certificate."""
        while True:
            try:
                self._tls.do_handshake()
                break
            except ssl.SSLWantReadError:
                pass
            await self._exchange(_RECORD_BYTES)
        await self._flush()

    async def send_all(self, content: bytes) -> None:
        """Send all of this, one record at a time. OpenSSL's buffer never shrinks, and connections are pooled."""
        for start in range(0, len(content), _RECORD_BYTES):
            self._tls.write(content[start : start + _RECORD_BYTES])
            await self._flush()

    async def receive_some(self, max_bytes: int) -> bytes:
        """The content of the records that have arrived, as soon as one is complete. Empty at the end.

        `max_bytes` limits each read from the socket. The end need not be announced, since HTTP knows where a response
        ends (RFC 9112 §9.8).
        """
        while (content := self._decrypted()) is None:
            await self._exchange(max_bytes)
        return content

    def _decrypted(self) -> bytes | None:
        """Decrypt all complete records; None if there is none yet.

        An end or an error is reported after their content.
        """
        if self._failure is not None:
            raise self._failure
        chunks: list[bytes] = []
        try:
            while chunk := self._tls.read(_RECORD_BYTES):
                chunks.append(chunk)
        except ssl.SSLWantReadError:
            return b"".join(chunks) or None
        except ssl.SSLEOFError, ssl.SSLZeroReturnError:
            pass
        except ssl.SSLError as failure:
            self._failure = failure
            if not chunks:
                raise
        return b"".join(chunks)

    async def _exchange(self, max_bytes: int) -> None:
        """Send pending TLS records, and wait for data from the server."""
        await self._flush()
        if received := await self._socket.receive_some(max_bytes):
            self._incoming.write(received)
        else:
            self._incoming.write_eof()

    async def _flush(self) -> None:
        if self._outgoing.pending:
            await self._socket.send_all(self._outgoing.read())
