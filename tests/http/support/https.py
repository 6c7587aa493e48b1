"""The real server with TLS, and a client for both protocols."""

import ssl
from contextlib import asynccontextmanager

import structlog.testing
import trio

from slimjobs.http.server import ServerCertificate, listen, port_of, serve
from tests.http.support.applications import DEFAULT_LIMITS
from tests.http.support.client import Client
from tests.http.support.http2_client import Http2Client


class HttpsClient(Client):
    def __init__(self, port, stop, authority):
        super().__init__(port, stop)
        self._authority = authority

    async def secure(self, protocol="http/1.1"):
        context = ssl.create_default_context(cafile=self._authority)
        context.set_alpn_protocols([protocol])
        stream = trio.SSLStream(await self.connect(), context, server_hostname="localhost", https_compatible=True)
        await stream.do_handshake()
        assert stream.selected_alpn_protocol() == protocol
        return stream

    @asynccontextmanager
    async def http2(self):
        async with await self.secure("h2") as stream:
            yield Http2Client(stream)


@asynccontextmanager
async def serving_https(files, app, limits=DEFAULT_LIMITS, certificate=None, stalls=None):
    """Serve an application with the certificate of these files. No connection may fail with an exception."""
    listeners, stop = await listen("127.0.0.1", 0), trio.Event()
    certificate = certificate or ServerCertificate(files.certificate, files.key)
    with structlog.testing.capture_logs() as logged:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(serve, app, listeners, limits, stop, None, certificate, stalls)
            client = HttpsClient(port_of(listeners), stop, files.authority)
            client.logged = logged
            try:
                with trio.fail_after(300):
                    yield client
            finally:
                stop.set()
    assert [line for line in logged if line["event"] == "a connection failed"] == []
