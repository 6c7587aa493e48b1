"""Nodes and the shared runner as processes that can be restarted with another build."""

import json
import subprocess

from tests.support.http_requests import try_request
from tests.support.processes import Process

TIMEOUT_SECONDS = 120
"""The limit of every wait. Only a failing test reaches it, so it is generous."""

REQUEST_TIMEOUT_SECONDS = 20


class UnexpectedExit(AssertionError):
    """A process ended although the test did not stop it."""

    def __init__(self, member):
        self.name, self.code, self.output = member.name, member.process.exit_code(), member.output()
        super().__init__(f"{self.name} ({member.build.name}) exited with {self.code}:\n{self.output[-2000:]}")


class Member:
    """A node or the runner with its data directory. `process` is None while the test has it stopped."""

    def __init__(self, workspace, name, command, settings):
        self.name = name
        self.build = self.process = None
        self._workspace, self._command = workspace, command
        self._directory = workspace / name
        self._settings = settings | {"SlimData__Directory": str(self._directory)}
        self._output_paths = []

    @property
    def _import_report(self):
        return self._output_paths[-1].with_suffix(".imports")

    def start(self, build, **settings):
        assert self.process is None, f"{self.name} is already running"
        self.build = build
        self._output_paths.append(self._workspace / f"{self.name}-{len(self._output_paths)}-{build.name}.log")
        command = build.command(self._import_report, self._command)
        variables = build.environment(self._settings | settings)
        self.process = Process(command, self._output_paths[-1], env=variables, cwd=self._workspace).start()

    def check_running(self):
        """Raise `UnexpectedExit` if the process has ended by itself."""
        if self.process is not None and not self.process.is_running:
            raise UnexpectedExit(self)

    def stop(self):
        """Stop the process with SIGTERM. It must exit with 0."""
        self.check_running()
        self.process.stop(TIMEOUT_SECONDS)
        code = self.wait_for_exit()
        assert code == 0, f"{self.name} ({self.build.name}) exited with {code} after SIGTERM"

    def wait_for_exit(self):
        """Return the exit code, after checking that the process ran the code of its build only."""
        code = self.process.exit_code(TIMEOUT_SECONDS)
        self.process = None
        self.build.check_imports(self._import_report)
        return code

    def kill(self):
        """Send SIGKILL if the process is running."""
        if self.process is not None:
            self.process.kill()
            self.process = None

    def output(self):
        """The log messages since the last start."""
        return self._output_paths[-1].read_text()

    def output_tails(self):
        """The last log messages of every start, to explain a failure."""
        return "".join(f"--- {path}\n{path.read_text()[-2500:]}" for path in self._output_paths)

    def inspect_log(self, subcommand):
        """The result of `slimjobs log SUBCOMMAND --json` on the data directory, with the build that ran last."""
        arguments = ("log", subcommand, "--json", "--directory", str(self._directory))
        result = subprocess.run(
            self.build.command(self._workspace / "cli.imports", *arguments),
            env=self.build.environment({}),
            capture_output=True,
            text=True,
            timeout=TIMEOUT_SECONDS,
            check=False,
        )
        assert result.returncode == 0, f"log {subcommand} of {self.name}: {result.stdout}{result.stderr}"
        return json.loads(result.stdout)


class Node(Member):
    """A `slimjobs serve` process."""

    def __init__(self, workspace, name, port, settings):
        super().__init__(workspace, name, "serve", settings | {"SlimData__Name": name, "SlimFaas__HttpPort": str(port)})
        self._port = port

    def request(self, method, path, body=None, key=None, token=None):
        """Send one request, with `key` as its Idempotency-Key."""
        headers = {} if key is None else {"Idempotency-Key": key}
        if token is not None:
            headers["Authorization"] = f"Bearer {token}"
        return try_request(self._port, method, path, body, headers=headers, seconds=REQUEST_TIMEOUT_SECONDS)
