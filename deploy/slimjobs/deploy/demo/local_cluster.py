"""Three ordinary nodes on this machine: their directory, ports, generated settings and processes."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final

import msgspec
import trio

from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.http.server import AddressUnavailable, listen

NODES: Final = ("node-0", "node-1", "node-2")
LOOPBACK: Final = "127.0.0.1"
PORT_RANGE: Final = 100
SOCKET: Final = "runner.sock"
PREFIXES: Final = ("slimfaas__", "slimdata__")


class LocalCluster(msgspec.Struct, frozen=True):
    """The shared working directory, ports by node, jobs configuration and extra settings of the processes."""

    directory: Path
    http_ports: Mapping[str, int]
    raft_ports: Mapping[str, int]
    jobs: Mapping[str, object]
    settings: Mapping[str, str]

    def url(self, *names: str) -> str:
        """The URLs of these nodes, or of all, as `Client` takes them."""
        return ",".join(f"http://{LOOPBACK}:{self.http_ports[name]}" for name in names or NODES)

    def log(self, name: str) -> Path:
        """The file with the stderr of this process, including all its restarts."""
        return self.directory / f"{name}.log"

    def command(self, name: str) -> str:
        """The `slimjobs` command that this process runs: `serve` for nodes, and otherwise its own name."""
        return "serve" if name in NODES else name

    # Paths are relative to the working directory, because the path of a Unix socket must be short.
    def environment(self, name: str) -> dict[str, str]:
        """The environment of this process. Slimjobs settings in our own environment are left out."""
        inherited = {key: value for key, value in os.environ.items() if not key.lower().startswith(PREFIXES)}
        shared = {
            "SlimFaas__Orchestrator": "Process",
            "SlimFaas__Runner": f"unix:{SOCKET}",
            "SlimFaas__LogFormat": "console",
            "SlimData__Directory": name,
        }
        return inherited | shared | dict(self.settings) | (self._node_settings(name) if name in NODES else {})

    def _node_settings(self, name: str) -> dict[str, str]:
        return {
            "SlimFaas__HttpPort": str(self.http_ports[name]),
            "SlimFaas__JobsConfiguration": json.dumps(self.jobs),
            "SlimData__Name": name,
            "SlimData__Peers": ",".join(f"{each}={LOOPBACK}:{port}" for each, port in self.raft_ports.items()),
        }


async def node_ports(first: int) -> Mapping[str, int]:
    """The first free ports from `first` on, one for each node, by name. Raises `CommandError`."""
    return dict(zip(NODES, await free_ports(first, len(NODES)), strict=True))


async def free_ports(first: int, count: int) -> list[int]:
    """The first `count` ports from `first` on that are free. Raises `CommandError`."""
    last = min(first + PORT_RANGE, 65535)
    free: list[int] = []
    for port in range(first, last + 1):
        if await _is_free(port):
            free.append(port)
        if len(free) == count:
            return free
    raise CommandError(ExitCode.IN_USE, f"fewer than {count} ports from {first} to {last} are free")


async def _is_free(port: int) -> bool:
    try:
        listeners = await listen(LOOPBACK, port)
    except AddressUnavailable:
        return False
    for listener in listeners:
        await listener.aclose()
    return True


# It gets its own process group, because ctrl-C is for the command that started it, which then ends it in order.
@asynccontextmanager
async def run_process(cluster: LocalCluster, name: str, inherited: Sequence[int] = ()) -> AsyncIterator[trio.Process]:
    """Run this process during the block, with `inherited` descriptors. It is killed on exit."""
    watchdog = [sys.executable, "-P", "-m", "slimjobs.deploy.demo.parent_watchdog", str(cluster.directory)]
    with cluster.log(name).open("ab") as log:
        process = await trio.lowlevel.open_process(
            [*watchdog, cluster.command(name)],
            env=cluster.environment(name),
            stdin=subprocess.PIPE,
            stdout=log,
            stderr=log,
            pass_fds=tuple(inherited),
            process_group=0,
        )
    try:
        yield process
    finally:
        process.kill()
        with trio.CancelScope(shield=True):
            await process.wait()


def exit_error(cluster: LocalCluster, name: str, code: int) -> CommandError:
    """The reason why a process has ended, from the last line of its stderr."""
    lines = cluster.log(name).read_text(errors="replace").splitlines()
    message = lines[-1].removeprefix("slimjobs: ") if lines else "it ended without a message"
    return CommandError(ExitCode(code) if code in list(ExitCode) else ExitCode.FAILED, f"{name}: {message}")
