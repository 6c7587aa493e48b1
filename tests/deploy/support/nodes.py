"""The service as users have it: nodes and commands are processes, reached over real sockets."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from typing import IO, Any, Final

from slimjobs.client import Client
from slimjobs.deploy.cli.client import connect
from tests.timing import HANG_SECONDS

SLIMJOBS: Final = (sys.executable, "-c", "from slimjobs.deploy.entry import main; main()")
DEFAULT_SIGINT: Final = "import signal; signal.signal(signal.SIGINT, signal.default_int_handler)"
AT_A_TERMINAL: Final = (sys.executable, "-c", f"{DEFAULT_SIGINT}; from slimjobs.deploy.entry import main; main()")
"""The same, for tests that press ctrl-C. A process that is started in the background would ignore it."""

TIMEOUT_SECONDS: Final = HANG_SECONDS
SETTING_PREFIXES: Final = ("slimfaas__", "slimdata__", "slimjobs", "kube")

Definitions = Mapping[str, Mapping[str, Any]]


def environment(settings: Mapping[str, str]) -> dict[str, str]:
    """The environment for a process, without those of the tests' own variables that would configure the service."""
    return {name: value for name, value in os.environ.items() if not name.lower().startswith(SETTING_PREFIXES)} | dict(
        settings
    )


def slimjobs(*arguments: str, stdin: str = "", **settings: str) -> subprocess.CompletedProcess[str]:
    """Run a command. `stdin` is its stdin, and the settings are variables of its environment."""
    return subprocess.run(
        [*SLIMJOBS, *arguments],
        input=stdin,
        env=environment(settings),
        capture_output=True,
        text=True,
        timeout=TIMEOUT_SECONDS,
        check=False,
    )


def client(url: str, *arguments: str) -> AbstractContextManager[subprocess.Popen[str]]:
    """A running command that talks to the service at this URL."""
    return started([*AT_A_TERMINAL, *arguments], SLIMJOBS_URL=url)


@contextmanager
def started(command: Sequence[str], **settings: str) -> Iterator[subprocess.Popen[str]]:
    """A running command with these settings, whose output can be read. It ends with the block."""
    with subprocess.Popen(
        command,
        env=environment(settings),
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    ) as process:
        try:
            yield process
        finally:
            process.kill()


def configuration(definitions: Definitions) -> str:
    """A configuration with these definitions, all of them public."""
    return json.dumps(
        {"Configurations": {name: {"Visibility": "Public", **each} for name, each in definitions.items()}}
    )


def until(predicate: Callable[[], bool], description: str, seconds: float = TIMEOUT_SECONDS) -> None:
    """Return as soon as the predicate holds. Fail if it does not within this time."""
    deadline = time.monotonic() + seconds
    while not predicate():
        assert time.monotonic() < deadline, f"not within {seconds} s: {description}"
        time.sleep(0.01)


class Node:
    """A node, or another long-running `command`, as a process. `messages` are its lines on stderr."""

    def __init__(self, settings: Mapping[str, str], command: str = "serve", program: Sequence[str] = SLIMJOBS) -> None:
        self.directory = Path(settings["SlimData__Directory"])
        given = {"SlimFaas__Orchestrator": "Process", "SlimFaas__HttpPort": "0", "SlimFaas__LogFormat": "json"}
        self.process = subprocess.Popen(
            [*program, command], env=environment(given | dict(settings)), stderr=subprocess.PIPE, text=True
        )
        assert self.process.stderr is not None
        self.messages: list[dict[str, Any]] = []
        self._is_ready = threading.Event()
        self._reader = threading.Thread(target=self._read, args=(self.process.stderr,), daemon=True)
        self._reader.start()

    def _read(self, lines: IO[str]) -> None:
        for line in lines:
            self.messages.append(json.loads(line) if line.startswith("{") else {"event": line.rstrip()})
            if self.messages[-1]["event"] == "ready":
                self._is_ready.set()
        lines.close()

    @property
    def pid(self) -> int:
        return self.process.pid

    def logged(self, event: str) -> list[dict[str, Any]]:
        """Its messages that begin with this text."""
        return [message for message in self.messages if message["event"].startswith(event)]

    def ready(self) -> Node:
        """Wait until the node is ready. Returns the node."""
        until(lambda: self._is_ready.is_set() or self.process.poll() is not None, "the node is ready")
        assert self._is_ready.is_set(), self.messages
        return self

    @property
    def url(self) -> str:
        return str(self.ready().logged("ready")[0]["url"])

    @property
    def port(self) -> int:
        return int(self.url.rpartition(":")[2])

    @property
    def client(self) -> Client:
        return connect(self.url)

    def trigger(self, job: str, *arguments: str) -> str:
        run_id: str = self.client.request("POST", f"/job/{job}", {"Args": list(arguments)} if arguments else {}).body[
            "Id"
        ]
        return run_id

    def row(self, job: str, run_id: str) -> Mapping[str, Any]:
        row: Mapping[str, Any] = self.client.request("GET", f"/job/{job}/{run_id}").body
        return row

    def until_status(self, job: str, run_id: str, status: str) -> None:
        until(lambda: bool(self.row(job, run_id)["Status"] == status), f"{job}/{run_id} is {status}")

    def signal(self, number: signal.Signals) -> None:
        self.process.send_signal(number)

    def exit_code(self, seconds: float = TIMEOUT_SECONDS) -> int:
        """Wait until the process ends. Returns its exit code. After that, `messages` is complete."""
        code = self.process.wait(seconds)
        self._reader.join(seconds)
        return code

    def stop(self) -> int:
        """Stop the node with SIGTERM. Returns its exit code."""
        self.signal(signal.SIGTERM)
        return self.exit_code()

    def kill(self) -> None:
        """End the process as `kill -9` does, if it still runs."""
        if self.process.poll() is None:
            self.signal(signal.SIGKILL)
        self.exit_code()


@contextmanager
def node(directory: Path, definitions: Definitions | None = None, /, **settings: str) -> Iterator[Node]:
    """A node in this directory. It ends with the block."""
    given = {"SlimData__Directory": str(directory), "SlimFaas__JobsConfiguration": configuration(definitions or {})}
    started = Node({key: value for key, value in (given | settings).items() if value})
    try:
        yield started
    finally:
        started.kill()


def descendants(pid: int) -> set[int]:
    """All processes that this one has started, directly or through others."""
    parents: dict[int, int] = {}
    for folder in Path("/proc").iterdir():
        if folder.name.isdigit():
            try:
                stat = (folder / "stat").read_text()
            except (FileNotFoundError, ProcessLookupError):
                continue
            parents[int(folder.name)] = int(stat.rpartition(")")[2].split()[1])
    found: set[int] = set()
    while new := {child for child, parent in parents.items() if parent in {pid, *found}} - found:
        found |= new
    return found


def alive(pid: int) -> bool:
    """Whether a process runs. Zombies do not."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] not in "ZX"
    except (FileNotFoundError, ProcessLookupError):
        return False
