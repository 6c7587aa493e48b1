"""The service as users have it: nodes and commands are processes, reached over real sockets."""

from __future__ import annotations

import json
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

from slimjobs.deploy.cli.client import connect
from tests.support import forking, stall
from tests.support.builds import CURRENT
from tests.support.http_requests import request, try_request
from tests.support.node_log import NodeLog
from tests.support.ports import LOOPBACK
from tests.support.processes import Process, environment
from tests.timing import HANG_SECONDS

SLIMJOBS: Final = forking.SLIMJOBS
DEFAULT_SIGINT: Final = "import signal; signal.signal(signal.SIGINT, signal.default_int_handler)"
AT_A_TERMINAL: Final = (sys.executable, "-c", f"{DEFAULT_SIGINT}; from slimjobs.deploy.entry import main; main()")
"""The same, for tests that press ctrl-C. A process that is started in the background would ignore it."""

TIMEOUT_SECONDS: Final = HANG_SECONDS

STOP_SECONDS: Final = 5
"""The manual's limit for a shutdown, without the grace period of jobs."""
RELOAD_SECONDS: Final = 2
"""For a change of a JSON configuration, which is read every second."""

DEFAULT_SETTINGS: Final = {"SlimFaas__Orchestrator": "Process", "SlimFaas__HttpPort": 0, "SlimFaas__LogFormat": "json"}

Definitions = Mapping[str, Mapping[str, Any]]

# A command that prints its peak memory in KiB. It reads /proc, since getrusage would include the parent's.
MEASURED = """
import atexit, sys
from slimjobs.deploy.entry import main
atexit.register(lambda: print(open("/proc/self/status").read().split("VmHWM:")[1].split()[0], file=sys.stderr))
main()
"""


def slimjobs(*arguments: str, stdin: str = "", **settings: str) -> subprocess.CompletedProcess[str]:
    """Run a command. `stdin` is its stdin, and the settings are variables of its environment."""
    return CURRENT.run(*arguments, stdin=stdin, **settings)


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


class UnexpectedExit(AssertionError):
    """A process has ended although the test did not stop it."""

    def __init__(self, node):
        self.node, self.code = node, node.exit_code()
        super().__init__(f"{node.name} ({node.build.name}) exited with {self.code}:\n{node.output[-2000:]}")


class Node(Process):
    """`slimjobs serve`, or other `arguments` such as "runner". A `with` statement or `start` starts it.

    It can be started again after it has ended, and then uses its current `settings`, `build` and `cgroup`. A setting
    that is None is not set at all. Its `headers` go with every request, except those of `client`.
    """

    def __init__(self, settings, *arguments, build=CURRENT, cgroup=None, network=None, **options):
        super().__init__((), stderr=subprocess.PIPE, **options)
        self.settings, self.build, self.cgroup = DEFAULT_SETTINGS | dict(settings), build, cgroup
        self.headers = {}
        self.is_started = False
        self._arguments, self._network = arguments or ("serve",), network
        self._logs = []

    @property
    def directory(self):
        return Path(self.settings["SlimData__Directory"])

    @property
    def name(self):
        return self.settings.get("SlimData__Name") or self._arguments[0]

    # The process ------------------------------------------------------------------------------------------------------

    def start(self, build=None, /, **settings):
        """Start it without waiting. A build replaces its own for good, while these settings last only until it ends.

        Change its directory or port in `settings` instead.
        """
        self.build = build or self.build
        self.command = [*(self.cgroup.launcher if self.cgroup else ()), *self.build.program, *self._arguments]
        self._options["env"] = environment(self.settings | settings)
        super().start()
        self.is_started = True
        self._logs.append(NodeLog(self.popen.stderr))
        if self._network:
            self._network.switch_on(self.name)
        return self

    def stop(self, seconds=HANG_SECONDS):
        """Stop it with SIGTERM. It must exit with 0."""
        self.check()
        self.is_started = False  # before the signal, since another thread may call `check`
        assert super().stop(seconds) == 0, f"{self.name} exited with {self.popen.returncode} after SIGTERM"

    def kill(self):
        self.is_started = False
        if self._network:
            self._network.switch_off(self.name)  # first, so that the next connection of a peer is already refused
        super().kill()

    def exit_code(self, seconds=HANG_SECONDS):
        self.is_started = False
        code = super().exit_code(seconds)
        if self._network:
            self._network.switch_off(self.name)
        self._finish_log()
        return code

    def check(self):
        """Fail if it has ended by itself, or the kernel has killed a process of its control group."""
        assert not self.cgroup or self.cgroup.oom_kills == 0, f"{self.name} was OOM-killed"
        if self.is_started and not self.is_running:
            raise UnexpectedExit(self)

    def ready(self, seconds=HANG_SECONDS):
        """Wait until it has logged that it is ready. Returns the node."""
        if not self._logs[-1].ready:
            self.until(lambda: self._logs[-1].ready, f"{self.name} is ready", seconds, pause=0.01)
        return self

    # Its log messages -------------------------------------------------------------------------------------------------

    def expect_log(self, *texts, times=1, seconds=HANG_SECONDS, **fields):
        """Wait until it has logged so many matching messages since its last start. Returns the last of them.

        A message matches if its event contains all these texts, and each of these fields contains the given text.
        """

        def matches(message):
            parts = [*(("event", text) for text in texts), *fields.items()]
            return all(part in str(message.get(name, "")) for name, part in parts)

        def found():
            return [line.message for line in self._logs[-1].arrived if matches(line.message)][times - 1 :]

        return self.until(found, f"{self.name} has logged {texts} {fields or ''} {times} times", seconds, 0.01)[0]

    def _finish_log(self):
        self._logs[-1].finish(HANG_SECONDS, was_killed=self.popen.returncode == -signal.SIGKILL)

    @property
    def _lines(self):
        self._require_exit()
        return [line for log in self._logs for line in log.arrived]

    @property
    def output(self):
        return "".join(line.text for line in self._lines)

    @property
    def messages(self):
        """The messages of all its starts, once it has ended. Only after `stop` is the last one sure to be there."""
        return [line.message for line in self._lines]

    def logged(self, event):
        """Those of `messages` whose event begins with this text."""
        return [message for message in self.messages if message["event"].startswith(event)]

    def last_output(self):
        return f"last messages of {self.name}:\n" + "(restart)\n".join(log.tail for log in self._logs[-3:])

    # Requests ---------------------------------------------------------------------------------------------------------

    @property
    def url(self):
        """With a fixed port, as in a cluster, this does not wait. Otherwise it waits until the node is ready."""
        port = int(self.settings["SlimFaas__HttpPort"] or 0)
        return f"http://{LOOPBACK}:{port}" if port else self.ready()._logs[-1].ready["url"]

    @property
    def port(self):
        return urlsplit(self.url).port

    @property
    def client(self):
        return connect(self.url, waits_for_outages=False)

    def request(self, method, target, body=None, *, headers=None, **options):
        """Send one request, without the product's client. See `http_requests`."""
        return request(self.port, method, target, body, headers=self.headers | (headers or {}), **options)

    def try_request(self, method, target, body=None, *, headers=None, **options):
        return try_request(self.port, method, target, body, headers=self.headers | (headers or {}), **options)

    def get(self, target, **options):
        """The body of a response that must have the status 200."""
        response = self.request("GET", target, **options)
        assert response.status == 200, (self.name, target, response)
        return response.body

    @property
    def is_ready(self):
        return self.try_request("GET", "/ready", seconds=10).status == 200

    @stall.pause_after()
    def trigger(self, job, *arguments, headers=None, **fields):
        """Trigger a run with these arguments and further fields of the body. Returns its id."""
        return run_id_of(self.request("POST", f"/job/{job}", trigger_body(arguments, fields), headers=headers))

    def row(self, job, run_id):
        return self.get(f"/job/{job}/{run_id}")

    def until_status(self, job, run_id, status, seconds=HANG_SECONDS):
        """Wait until a run has this status. Returns its row of that moment."""
        response = None

        def has_status():
            nonlocal response
            response = self.request("GET", f"/job/{job}/{run_id}")
            assert response.status == 200 or response.is_retryable
            return response.status == 200 and response.body["Status"] == status

        try:
            self.until(has_status, f"{job}/{run_id} is {status}", seconds, pause=0.02)
        except AssertionError as error:
            error.add_note(f"last response: {response}")
            raise
        return response.body

    def settle(self, seconds=HANG_SECONDS):
        """Wait until the leader's whole log is committed, on this node's disk and in its history. Returns its index.

        The history has then also copied what it can get from peers. If it lacks the space for that, it never settles;
        wait for `caught_up` instead. Runs that are under way are not waited for.
        """
        return self.until(lambda: settled_index([self]), f"{self.name} has settled", seconds)


def trigger_body(arguments, fields):
    return {"Args": list(map(str, arguments)), **fields} if arguments else fields


def run_id_of(response):
    assert response.status == 202, response
    return response.body["Id"]


def caught_up(nodes):
    """The rows of these nodes and the leader in `GET /cluster` if all have committed the whole log, else None."""
    if (view := _read(nodes[0], "/cluster")) is None or not view.body["Leader"]:
        return None
    names = {view.body["Leader"], *(node.name for node in nodes)}
    rows = [row for row in view.body["Members"] if row["Name"] in names]
    return rows if len({row[key] for row in rows for key in ("Index", "CommitIndex")}) == 1 else None


def settled_index(nodes):
    """The last index of the log if all these nodes have settled at it, else None."""
    if not (rows := caught_up(nodes)) or any(row.get("History") == "Copying" for row in rows):
        return None
    # A query of the history waits until the store has all that is committed.
    return rows[0]["Index"] if all(_read(node, "/runs?limit=1") for node in nodes) else None


def _read(node, target):
    response = node.try_request("GET", target)
    assert response.status == 200 or response.is_retryable, (node.name, target, response)
    return None if response.is_retryable else response


def node(directory, definitions=None, /, *, build=CURRENT, cgroup=None, **settings):
    """A `Node` in this directory with these public jobs, for a `with` statement. Empty settings are left out."""
    given = {"SlimData__Directory": directory, "SlimFaas__JobsConfiguration": configuration(definitions or {})}
    return Node({key: value for key, value in (given | settings).items() if value != ""}, build=build, cgroup=cgroup)
