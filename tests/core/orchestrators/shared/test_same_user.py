"""On a loopback port, a runner serves only its own user, and a node uses only a runner of its own user."""

import pytest
import trio

from slimjobs.core.configuration.settings.setting_types import LoopbackAddress
from slimjobs.core.orchestrators.process import open_runner
from slimjobs.core.orchestrators.shared import protocol
from slimjobs.core.orchestrators.shared.connection import ConnectionLost, dial
from slimjobs.eventlog.transport.frames import FrameReader
from tests.core.orchestrators.process.support.world import QUICK, make_job
from tests.core.orchestrators.shared.support.shared_world import open_client, served
from tests.eventlog.transport.support.users import OTHER_UID, as_root, other_user, search  # noqa: F401 - a fixture
from tests.support.ports import free_port

pytestmark = [as_root, pytest.mark.usefixtures("search")]

REASON = (
    f"the ends of the connection belong to different users, uid 0 and uid {OTHER_UID}: "
    "run both as one user, or give the runner a unix: address and --socket-group"
)
CLIENT = """
connection = socket.create_connection(("127.0.0.1", sys.argv[1]))
connection.sendall(bytes.fromhex(sys.argv[2]))
print(connection.recv(4096).hex())
"""
RUNNER = """
listener = socket.create_server(("127.0.0.1", 0))
print(listener.getsockname()[1])
print(listener.accept()[0].recv(4096))
"""


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("purpose", [protocol.ForEffects(), protocol.ForObservations(), protocol.ForServices()])
async def test_runner_rejects_another_user_and_still_serves_its_own(tmp_path, purpose):
    address = LoopbackAddress("127.0.0.1", free_port())
    hello = protocol.framed(protocol.RunnerHello(protocol.PROTOCOL, purpose))
    async with open_runner(tmp_path, QUICK) as runner, served(runner, address), open_client(address) as world:
        with other_user(CLIENT, address.port, hello.hex()) as stranger:
            frames = FrameReader()
            frames.feed(bytes.fromhex(await trio.to_thread.run_sync(stranger.stdout.readline)))
        assert list(map(protocol.decode_reply, frames.take_all())) == [protocol.HelloRejected(REASON)]
        assert await world.output(await world.run(make_job("echo", "here"))) == b"here\n"


async def test_node_sends_nothing_to_the_runner_of_another_user():
    with other_user(RUNNER) as stranger:
        port = int(stranger.stdout.readline())
        with pytest.raises(ConnectionLost) as lost:
            await dial(LoopbackAddress("127.0.0.1", port), protocol.ForEffects())
        assert str(lost.value) == f"the runner at 127.0.0.1:{port} is not trusted, since {REASON}"
        assert stranger.stdout.readline() == "b''\n"
