import os
import socket
from contextlib import suppress

from slimjobs.core.node.memory.sockets import socket_bytes

TOTAL = 1 << 30


def cgroup_of(directory, *pids):
    (directory / "memory.stat").write_text(f"anon 1\nsock {TOTAL}\n")
    (directory / "cgroup.procs").write_text("".join(f"{pid}\n" for pid in pids))
    return directory


def test_process_that_is_alone_counts_all_sockets_of_its_cgroup(tmp_path):
    assert socket_bytes(cgroup_of(tmp_path, os.getpid())) == TOTAL


def test_sockets_of_jobs_do_not_count(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as sender:
        sender.setblocking(False)
        sent = 0
        with server.accept()[0]:
            with suppress(BlockingIOError):
                while True:
                    sent += sender.send(bytes(65536))
            assert sent / 2 < socket_bytes(cgroup_of(tmp_path, os.getpid(), 1)) < TOTAL / 10
