"""The anonymous memory that a node needs for each open connection: `python -m tests.bench.connection_memory`."""

from __future__ import annotations

import socket
import ssl
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from h2.connection import H2Connection

from tests.eventlog.transport.support.certificates import Authority
from tests.support.nodes import node
from tests.support.processes import memory_mib

CONNECTIONS = 900
GET = b"GET /health HTTP/1.1\r\nhost: x\r\n\r\n"


def http2_get():
    client = H2Connection()
    client.initiate_connection()
    headers = {":method": "GET", ":path": "/health", ":scheme": "https", ":authority": "x"}
    client.send_headers(1, headers.items(), end_stream=True)
    return client.data_to_send()


# The protocol for ALPN (none: no TLS), and what is sent.
KINDS = {
    "idle": (None, GET),
    "unfinished head": (None, GET[:-2] + b"x: " + b"y" * 10_000),
    "unfinished body": (None, b"POST /job/greet HTTP/1.1\r\nhost: x\r\ncontent-length: 4096\r\n\r\n" + b" " * 4095),
    "idle, HTTPS": ("http/1.1", GET),
    "idle, HTTP/2": ("h2", http2_get()),
}


def measure(directory, protocol, sent):
    """KiB for each connection, without what the first one loads."""
    settings = {"SlimFaas__MaxConnectionsPerAddress": "1000"}
    if protocol:
        files = Authority(directory).files("localhost")
        settings |= {"SlimFaas__HttpTlsCertificate": str(files.certificate), "SlimFaas__HttpTlsKey": str(files.key)}
        context = ssl.create_default_context(cafile=files.authority)
        context.set_alpn_protocols([protocol])
    with node(directory / "data", {"greet": {"Command": ["true"]}}, **settings) as served, ExitStack() as stack:
        sizes = []
        for count in (1, CONNECTIONS):
            for _ in range(count):
                client = socket.create_connection(("127.0.0.1", served.port))
                client = context.wrap_socket(client, server_hostname="localhost") if protocol else client
                stack.enter_context(client).sendall(sent)
                if protocol or sent == GET:
                    client.recv(4096)
            time.sleep(1.5)
            sizes.append(1024 * memory_mib(served.pid, "RssAnon"))
    return (sizes[1] - sizes[0]) / CONNECTIONS


if __name__ == "__main__":
    for kind, (alpn, request) in KINDS.items():
        with tempfile.TemporaryDirectory() as temporary:
            print(f"{kind}: {measure(Path(temporary), alpn, request):.1f} KiB")
