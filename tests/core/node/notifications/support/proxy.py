"""Debian's tinyproxy on loopback. Only it resolves `HOST`, and it asks no name server."""

import os
import shutil
import socket
from contextlib import contextmanager

import pytest

from tests.support.ports import LOOPBACK, free_port
from tests.support.processes import Process

HOST, OTHER_HOST = "hooks.chat.test", "other.chat.test"
USER, PASSWORD = "ada", "hunter2-of-the-proxy"

_WITH_OWN_FILES = 'for name in hosts nsswitch.conf; do mount --bind "$0/$name" "/etc/$name"; done; exec "$@"'


def resolving_only(directory, *names):
    """The start of a command that resolves these names to loopback, and no others."""
    directory.mkdir()
    (directory / "hosts").write_text(f"{LOOPBACK} localhost {' '.join(names)}\n")
    (directory / "nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files\n")
    return "unshare", "--map-root-user", "--mount", "sh", "-ec", _WITH_OWN_FILES, str(directory)


class Tinyproxy(Process):
    def __init__(self, directory, lines):
        self.port = free_port()
        self.url = f"http://{USER}:{PASSWORD}@{LOOPBACK}:{self.port}"
        file = directory / "tinyproxy.conf"
        own = (f"Port {self.port}", f"Listen {LOOPBACK}", "LogLevel Connect", f"BasicAuth {USER} {PASSWORD}")
        file.write_text("".join(f"{line}\n" for line in (*own, *lines)))
        launcher = resolving_only(directory / "of-the-proxy", HOST, OTHER_HOST)
        super().__init__([*launcher, "tinyproxy", "-d", "-c", str(file)], directory / "tinyproxy.log")

    def is_listening(self):
        with socket.socket() as probe:
            return probe.connect_ex((LOOPBACK, self.port)) == 0

    @property
    def requests(self):
        """The request lines that it has read."""
        return [line.rpartition("): ")[2] for line in self.log.read_text().splitlines() if "Request (" in line]


@contextmanager
def tinyproxy(directory, *lines):
    """A running proxy with these further lines in its configuration. Skips the test without it, except in CI."""
    if shutil.which("tinyproxy") is None:
        give_up = pytest.fail if "TESTS_REQUIRE_TINYPROXY" in os.environ else pytest.skip
        give_up("it needs Debian's package tinyproxy-bin")
    with Tinyproxy(directory, lines) as proxy:
        proxy.until(proxy.is_listening, "tinyproxy listens")
        yield proxy
