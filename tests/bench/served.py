"""A real node as a process, run by `slimjobs serve`, with limits that are too high to matter."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import msgspec

from slimjobs.client import Client
from slimjobs.deploy.cli.client import connect

STOP_SECONDS = 15


class Served(msgspec.Struct, frozen=True):
    """The port and the process id of a node."""

    port: int
    pid: int

    @property
    def client(self) -> Client:
        return connect(f"http://127.0.0.1:{self.port}")

    def rss_mib(self) -> float:
        return resident_mib(self.pid)

    def peak_mib(self) -> float:
        """Its highest resident memory so far."""
        return peak_mib(self.pid)

    def children_mib(self) -> float:
        return sum(_status_kib(child, "VmRSS") for child in _children(self.pid)) / 1024


def resident_mib(pid: int) -> float:
    return _status_kib(pid, "VmRSS") / 1024


def peak_mib(pid: int) -> float:
    """The highest resident memory of a process so far."""
    return _status_kib(pid, "VmHWM") / 1024


def _status_kib(pid: int, name: str) -> int:
    text = Path(f"/proc/{pid}/status").read_text()
    found = re.search(rf"^{name}:\s+(\d+) kB", text, re.MULTILINE)
    return int(found[1]) if found else 0


def _children(pid: int) -> list[int]:
    listed = [int(each) for tasks in Path(f"/proc/{pid}/task").iterdir() for each in _words(tasks / "children")]
    return listed + [below for child in listed for below in _children(child)]


def _words(file: Path) -> list[str]:
    return file.read_text().split()


DEFINITIONS: Mapping[str, Any] = {
    "fibonacci": {"Command": ["/bin/sleep", "3600"], "Visibility": "Public"},
    "stamp": {"Command": ["/bin/date", "+%s%N"], "Visibility": "Public", "NumberParallelJob": 8},
}


@contextmanager
def served_node(directory: Path | None = None, **settings: str) -> Iterator[Served]:
    """A node in this directory, or in a temporary one. The settings are environment variables."""
    with tempfile.TemporaryDirectory(dir=".") as folder:
        given = {
            "SlimFaas__Orchestrator": "Process",
            "SlimFaas__HttpPort": "0",
            "SlimFaas__LogFormat": "json",
            "SlimFaas__GraceSeconds": "1",
            "SlimFaas__MaxQueuedJobs": "10000000",
            "SlimFaas__MaxQueuedBytes": "1Gi",
            "SlimFaas__JobsConfiguration": json.dumps({"Configurations": DEFINITIONS}),
            "SlimData__Directory": str(directory or folder),
        }
        process = subprocess.Popen(
            [sys.executable, "-c", "from slimjobs.deploy.entry import main; main()", "serve"],
            env={**os.environ, **given, **settings},
            stderr=subprocess.PIPE,
        )
        try:
            yield Served(_port(process), process.pid)
        finally:
            process.send_signal(signal.SIGTERM)
            process.communicate(timeout=STOP_SECONDS)


def _port(process: subprocess.Popen[bytes]) -> int:
    assert process.stderr is not None
    for line in process.stderr:
        message = json.loads(line)
        if message.get("event") == "ready":
            return int(message["url"].rpartition(":")[2])
        if message.get("level") in ("warning", "error"):
            print(line.decode().strip(), file=sys.stderr)
    raise RuntimeError("the node did not start")
