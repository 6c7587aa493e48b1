"""Starts `slimjobs` by forking a process that has already imported it. Imports are most of the cost of a start.

A forked process has its own arguments, environment, directory, streams, signals and exit code. It shares its modules,
its hash seed and the prefix of its request ids with others, and has the server's resource limits and command line. So
tests of start-up, imports, memory, limits and packaging are marked `real_start`. Benchmarks never fork.
"""

import atexit
import itertools
import json
import os
import signal
import socket
import subprocess
import sys
import sysconfig
import tempfile
import threading
from contextlib import ExitStack, suppress
from functools import cache
from pathlib import Path

MAIN = "from slimjobs.deploy.entry import main; main()"
SLIMJOBS = (sys.executable, "-c", MAIN)
SCRIPT = (os.path.join(sysconfig.get_path("scripts"), "slimjobs"),)
STARTUP_VARIABLES = ("PYTHON", "LANG", "LC_", "LD_", "MALLOC_", "GLIBC_", "DATEFUDGE")
"""Prefixes of the variables that are read when the interpreter starts. Each set of values gets its own server."""

SERVER = Path(__file__).with_name("fork_server.py")

is_enabled = False

_code_by_program = {SLIMJOBS: MAIN, SCRIPT: MAIN}
_server_numbers = itertools.cycle(range(3))
"""The nodes of a cluster come from different servers. With one hash seed, they would agree on the order of a set."""


def forkable(code):
    """The command that runs this Python code. The code must also work if slimjobs is already imported."""
    _code_by_program[program := (sys.executable, "-c", code)] = code
    return program


def is_forked(pid):
    return os.fsencode(SERVER) in Path(f"/proc/{pid}/cmdline").read_bytes()


def popen(command, **options):
    """Like `subprocess.Popen`. While forking is enabled, the working tree's `slimjobs` is forked."""
    if ForkedProcess.supports(**options) and (arguments := _forkable_arguments(command)):
        return ForkedProcess(arguments, next(_server_numbers), **options)
    return subprocess.Popen(command, **options)


def run(command, *, env, stdin, timeout):
    """Run a command with this text as its stdin, and capture its output. A forked one writes to files, not pipes."""
    if stdin or (arguments := _forkable_arguments(command)) is None:
        return subprocess.run(
            command, env=env, input=stdin, capture_output=True, encoding="utf-8", timeout=timeout, check=False
        )
    with (
        tempfile.TemporaryFile("w+", encoding="utf-8") as stdout,
        tempfile.TemporaryFile("w+", encoding="utf-8") as stderr,
    ):
        process = ForkedProcess(arguments, 0, env=env, stdout=stdout, stderr=stderr)
        try:
            process.wait(timeout)
        finally:
            process.kill()
            process.wait()
        stdout.seek(0)
        stderr.seek(0)
        return subprocess.CompletedProcess(command, process.returncode, stdout.read(), stderr.read())


def _forkable_arguments(command):
    """The Python code of a command and its arguments, or None if it needs a real start."""
    words = tuple(map(str, command))
    for program, code in _code_by_program.items():
        if is_enabled and words[: len(program)] == program:
            return code, *words[len(program) :]
    return None


class ForkedProcess:
    """The part of `subprocess.Popen` that the harnesses use. Its stdin is empty, and only stderr can be a pipe."""

    @staticmethod
    def supports(*, stdin, stdout, stderr, **others):
        outputs = (stdout,) if stderr == subprocess.PIPE else (stdout, stderr)
        are_files = not any(isinstance(each, int) for each in outputs)
        return stdin == subprocess.DEVNULL and are_files and others.keys() <= {"env", "cwd"}

    def __init__(self, arguments, server_number, *, stdout, stderr, stdin=subprocess.DEVNULL, env=os.environ, cwd="."):
        assert stdin == subprocess.DEVNULL
        self.args = arguments
        self.stdin = self.stderr = self.returncode = None
        server = _server(
            frozenset(each for each in env.items() if each[0].startswith(STARTUP_VARIABLES)), server_number
        )
        self._channel, channel = socket.socketpair()
        with channel, open(os.devnull) as empty, ExitStack() as stack:
            if stderr == subprocess.PIPE:
                reading, writing = os.pipe()
                self.stderr = os.fdopen(reading, "rb")
                stderr = stack.enter_context(os.fdopen(writing, "wb"))
            files = channel, empty, stdout or sys.__stdout__, stderr or sys.__stderr__
            socket.send_fds(server, [b"\n"], [file.fileno() for file in files])
        self._channel.sendall(json.dumps([arguments, dict(env), os.path.abspath(cwd)], default=str).encode() + b"\n")
        self.pid = self._receive()
        self._waiter = threading.Thread(target=self._receive_exit_code, daemon=True)
        self._waiter.start()

    def _receive(self):
        number = self._channel.recv(4, socket.MSG_WAITALL)
        assert number, "the fork server has ended"
        return int.from_bytes(number, signed=True)

    def _receive_exit_code(self):
        with self._channel:
            self.returncode = self._receive()

    def poll(self):
        return self.returncode

    def wait(self, timeout=None):
        self._waiter.join(timeout)
        if self.returncode is None:
            raise subprocess.TimeoutExpired(self.args, timeout)
        return self.returncode

    def send_signal(self, number):
        if self.poll() is None:
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def kill(self):
        self.send_signal(signal.SIGKILL)


@cache
def _server(variables, _number):
    """The socket of a server with these variables, which runs as long as this process."""
    ours, theirs = socket.socketpair()
    with theirs:
        command = [sys.executable, "-P", SERVER]
        server = subprocess.Popen(command, stdin=theirs, env=dict(variables))
    atexit.register(server.wait)
    atexit.register(ours.close)
    return ours
