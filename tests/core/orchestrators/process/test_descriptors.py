"""Without a free file descriptor, work fails with its cause or waits. Nothing crashes."""

import errno
import os
import resource
import socket
from contextlib import contextmanager

import pytest

from slimjobs.core.configuration.settings.setting_types import UnixAddress
from slimjobs.core.orchestrators.process import attempt_files, attempts
from slimjobs.core.orchestrators.process.port_probe import is_listening
from slimjobs.core.orchestrators.shared.connection import ConnectionLost, dial
from slimjobs.core.orchestrators.shared.protocol import ForEffects
from slimjobs.core.ports import Phase
from tests.core.orchestrators.process.support.world import make_job, open_world


@contextmanager
def no_descriptors():
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (0, limits[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)


async def test_attempts_leave_the_last_descriptors_to_the_node(tmp_path, monkeypatch):
    async with open_world(tmp_path) as world:
        with monkeypatch.context() as patch:
            patch.setattr(attempts, "SPARE_DESCRIPTORS", resource.getrlimit(resource.RLIMIT_NOFILE)[0])
            job = await world.run(make_job("true"))
        assert job.attempts[0].reason == "StartError"
        assert b"ulimit -n" in await world.output(job)
        assert (await world.run(make_job("true"))).phase is Phase.SUCCEEDED


async def test_connections_fail_in_the_usual_way(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as server, no_descriptors():
        assert not await is_listening(server.getsockname()[1])
        with pytest.raises(ConnectionLost, match="Too many open files"):
            await dial(UnixAddress(tmp_path / "socket"), ForEffects())


def test_result_is_not_lost(tmp_path, monkeypatch):
    def refuse_once(*arguments):
        monkeypatch.undo()
        raise OSError(errno.ENFILE, os.strerror(errno.ENFILE))

    (tmp_path / "result").write_text("42")
    expected = attempt_files.read_result(tmp_path / "result", ())
    monkeypatch.setattr(os, "open", refuse_once)
    assert attempt_files.read_result(tmp_path / "result", ()) == expected is not None
