"""A probe whose connection is reset, because a replica ends, reports whether the port is open after that."""

import select
import socket
from contextlib import ExitStack

import pytest
import trio

from slimjobs.core.orchestrators.process.port_probe import HOST, is_listening
from tests.support.ports import free_port
from tests.timing import HANG_SECONDS


@pytest.mark.parametrize("another_listens", [False, True])
async def test_listener_closes_during_the_probe(another_listens):
    address = HOST, free_port()
    with ExitStack() as stack, socket.create_server(address) as ending:

        class EndListener(trio.abc.Instrument):
            """Acts when the probe has begun to connect, and before it sees the result."""

            def before_io_wait(self, timeout):
                trio.lowlevel.remove_instrument(self)
                select.select([ending], [], [], HANG_SECONDS)
                ending.close()
                if another_listens:
                    stack.enter_context(socket.create_server(address))

        trio.lowlevel.add_instrument(EndListener())
        assert await is_listening(address[1]) == another_listens
        assert ending.fileno() == -1
