"""A local caller that sends its request and closes its socket, without waiting for the response."""

import os
import socket
from contextlib import asynccontextmanager

import trio
import trio.testing

from slimjobs.http.server import ConnectionLimits, listen, port_of, serve
from slimjobs.http.server.client_stream import CLIENT_STREAM
from tests.eventlog.transport.support.users import close_without_trace
from tests.timing import HANG_SECONDS

REQUEST = b"POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\n\r\n"


@asynccontextmanager
async def connected(**options):
    """A client's socket, and a channel with the user that the application gets for each request."""
    sender, users = trio.open_memory_channel(1)

    async def app(scope, receive, send):
        await sender.send(scope["state"][CLIENT_STREAM].uid)

    stop = trio.Event()
    listeners = await listen("127.0.0.1", 0)

    async def run():
        await serve(app, listeners, ConnectionLimits(), stop, **options)

    with trio.fail_after(HANG_SECONDS), socket.create_connection(("127.0.0.1", port_of(listeners))) as connection:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(run)
            yield connection, users
            stop.set()


async def test_caller_is_identified_when_its_connection_is_accepted():
    async with connected() as (connection, users):
        await trio.testing.wait_all_tasks_blocked()
        connection.sendall(REQUEST)
        close_without_trace(connection)
        assert await users.receive() == os.geteuid()


async def test_caller_that_has_gone_before_the_accept_has_no_user():
    async with connected() as (connection, users):
        connection.sendall(REQUEST)
        close_without_trace(connection)
        assert await users.receive() is None


async def test_kernel_is_not_asked_if_the_user_does_not_matter():
    async with connected(finds_users=False) as (connection, users):
        connection.sendall(REQUEST)
        assert await users.receive() is None
