"""Drives slimjobs as its users do: through the `slimjobs` command and HTTP.

This module imports nothing of the product, so tests that use it do not change when internal modules move.
"""

import hashlib
import json
import os
import sysconfig
import tempfile
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path

from prometheus_client.parser import text_string_to_metric_families

from tests.compatibility.releases import differences
from tests.support import forking
from tests.support.clocks import shifted_clock
from tests.support.http_requests import request
from tests.support.mock_server import MockHandler, MockServer
from tests.support.ports import free_port, free_ports
from tests.support.processes import Process, until

TIMEOUT_SECONDS = 60
POLL_SECONDS = 0.05


def wait_for(probe, description, seconds=TIMEOUT_SECONDS):
    return until(probe, description, seconds, POLL_SECONDS)


def json_lines(text):
    return [json.loads(line) for line in text.splitlines()]


class Node:
    """A `slimjobs serve` process and an HTTP client for it."""

    def __init__(self, process, port, host="127.0.0.1"):
        self.process, self.host, self.port = process, host, port
        self.url = f"http://{host}:{port}"

    def request(self, method, target, body=None, headers=None, source=""):
        return request(self.port, method, target, body, headers=headers, host=self.host, source=source)

    def get(self, target):
        response = self.request("GET", target)
        assert response.status == 200, response.text
        return response.body

    def wait_until_ready(self, route="/ready"):
        def ready():
            assert self.process.is_running, f"exited with {self.process.popen.returncode}"
            try:
                return self.request("GET", route).status == 200
            except ConnectionRefusedError:
                return False

        wait_for(ready, f"{route} of {self.url}")
        return self

    def trigger(self, job, body=None):
        response = self.request("POST", f"/job/{job}", body or {})
        assert response.status == 202, response.text
        return response.body["Id"]

    def wait_for_status(self, job, run_id, status):
        wait_for(lambda: self.get(f"/job/{job}/{run_id}")["Status"] == status, f"{job}/{run_id} to be {status}")

    def run_to_success(self, job, body=None):
        run_id = self.trigger(job, body)
        self.wait_for_status(job, run_id, "Succeeded")
        return run_id

    def metrics(self):
        """The metric families by the name under which they are queried."""
        families = text_string_to_metric_families(self.get("/metrics"))
        return {family.name + ("_total" if family.type == "counter" else ""): family for family in families}

    def assert_responses(self, expectations):
        """Wait until the routes show what `expected.json` lists: runs that were interrupted must end first."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while found := [
            difference
            for each in expectations
            for difference in differences(each["holds"], self._observed(each), each["get"])
        ]:
            assert time.monotonic() < deadline, "\n".join(found)
            time.sleep(POLL_SECONDS)

    def _observed(self, expectation):
        response = self.request("GET", expectation["get"])
        if "only" in expectation and response.status == 200:
            return [entry for entry in response.body if not differences(expectation["only"], entry)]
        if not expectation.get("digest"):
            return response.body
        headers = {name: response.headers[name] for name in expectation["holds"]}
        return headers | {"Bytes": len(response.content), "Sha256": hashlib.sha256(response.content).hexdigest()}


class Installation:
    """The `slimjobs` command of a virtual environment. It sees none of the caller's settings or clusters."""

    def __init__(self, scripts):
        self.executable = Path(scripts, "slimjobs")

    @staticmethod
    def _environment(settings):
        inherited = {name: os.environ[name] for name in ("PATH", "HOME", "TMPDIR") if name in os.environ}
        return {**inherited, **{name: str(value) for name, value in (settings or {}).items()}}

    def run(self, *arguments, settings=None, stdin="", exit_code=0, timeout=TIMEOUT_SECONDS):
        command = [self.executable, *map(str, arguments)]
        result = forking.run(command, env=self._environment(settings), stdin=stdin, timeout=timeout)
        assert result.returncode == exit_code, f"{arguments} exited with {result.returncode}:\n{result.stderr}"
        return result

    def json(self, *arguments, **options):
        return json.loads(self.run(*arguments, "--json", **options).stdout)

    def assert_prints(self, commands, *source):
        """Run the commands that `expected.json` lists, with the flag that names what they read."""
        for command in commands:
            printed = json_lines(self.run(*command["argv"], "--json", *source).stdout)
            assert differences(command["prints"], printed) == [], command["argv"]

    @contextmanager
    def start(self, *arguments, settings=None):
        """Run a command in the background. If the block fails, the exception carries the command's output."""
        command = [self.executable, *map(str, arguments)]
        with (
            tempfile.TemporaryDirectory() as directory,
            Process(command, Path(directory, "output"), env=self._environment(settings), cwd=directory) as process,
        ):
            yield process

    @contextmanager
    def serve(self, directory, *arguments, **settings):
        """Start a node on a free port, without waiting for it."""
        port = free_port()
        defaults = {
            "SlimData__Directory": directory,
            "SlimData__Name": directory.name,
            "SlimFaas__HttpHost": "127.0.0.1",
            "SlimFaas__HttpPort": port,
        }
        with self.start("serve", *arguments, settings={**defaults, **settings}) as process:
            yield Node(process, port)

    @contextmanager
    def cluster(self, root, names, **settings):
        """Ready nodes by name, with their directories in `root`. Several nodes share a runner."""
        with ExitStack() as stack:
            if len(names) > 1:
                address = stack.enter_context(runner_address())
                clock = {name: settings[name] for name in shifted_clock(0) if name in settings}
                runner = self.start("runner", "--runner", address, "--directory", root / "runner", settings=clock)
                stack.enter_context(runner).wait_for_output("ready")
                settings = {"SlimData__Peers": peers(names), "SlimFaas__Runner": address, **settings}
            nodes = {name: stack.enter_context(self.serve(root / name, **settings)) for name in names}
            yield {name: node.wait_until_ready() for name, node in nodes.items()}

    def open_archive(self, archive, root, **settings):
        """The cluster of an archive that was unpacked in `root`."""
        # The events are older than the default retention, and an interrupted run would wait 10 s for its retry.
        settings = {"SlimData__RetentionDays": 36_500, "SlimFaas__BackoffSeconds": 0.05, **settings}
        for configuration in filter(Path.exists, (root / "jobs.json", root / "jobs")):
            settings["SlimFaas__JobsConfigurationFile"] = configuration
        return self.cluster(root, archive.nodes, **archive.release.token_settings | settings)


SLIMJOBS = Installation(sysconfig.get_path("scripts"))


def peers(names):
    return ",".join(f"{name}=127.0.0.1:{port}" for name, port in zip(names, free_ports(len(names)), strict=True))


@contextmanager
def runner_address():
    # pytest's directories can exceed the 108 bytes of a socket's path.
    with tempfile.TemporaryDirectory() as directory:
        yield f"unix:{directory}/runner.sock"


@contextmanager
def webhook_receiver(status=204):
    """A loopback server for notifications. Yields its URL, and the bodies that it has received by their ids."""
    received = {}

    class Handler(MockHandler):
        def do_POST(self):
            received[self.headers["webhook-id"]] = json.loads(self.read_body())
            self.respond(status)

    with MockServer(Handler).running() as server:
        yield server.url, received


@contextmanager
def forbidding_server():
    """A loopback server that responds with a Kubernetes 403. Yields its URL and the (path, headers) of its requests."""
    requests = []

    class Handler(MockHandler):
        def do_GET(self):
            requests.append((self.path, self.headers))
            body = {"kind": "Status", "status": "Failure", "reason": "Forbidden", "code": 403}
            self.respond(403, body, {"Content-Type": "application/json"})

    with MockServer(Handler).running() as server:
        yield server.url, requests
