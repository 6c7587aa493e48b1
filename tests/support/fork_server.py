"""Imports slimjobs once, and then runs each requested command line in a forked process. `forking` is its client.

Its stdin is a socket, and it ends when that is closed. A request is four file descriptors: a socket for this process,
and its standard streams. On that socket, the client sends a line of JSON, and gets the process id and the exit code.
"""

import gc
import importlib
import json
import os
import signal
import socket
import sys
import time

from slimjobs.deploy.cli.main import slimjobs
from slimjobs.http.lean_imports import import_web_framework


def import_everything():
    gc.disable()
    assert import_web_framework() == ""
    for module in ("serve", "runner"):
        importlib.import_module(f"slimjobs.deploy.server.{module}")
    for command in slimjobs.commands.values():
        command.load()
    gc.freeze()
    gc.enable()


def fork_for_each_request():
    """Returns the descriptors of a request, in a new process."""
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # the kernel then reaps the children
    with socket.socket(fileno=os.dup(0)) as requests:
        while descriptors := socket.recv_fds(requests, 1, 4)[1]:
            if os.fork() == 0:
                signal.signal(signal.SIGCHLD, signal.SIG_DFL)
                return descriptors
            for descriptor in descriptors:
                os.close(descriptor)
    sys.exit()


def fork_and_report(channel, streams):
    """Returns in a new process. This one reports that process's id and exit code, and ends."""
    if pid := os.fork():
        try:
            for descriptor in streams:
                os.close(descriptor)
            os.write(channel, pid.to_bytes(4))
            os.write(channel, os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]).to_bytes(4, signed=True))
        finally:
            os._exit(0)


def take_streams(streams):
    for number, (name, descriptor) in enumerate(zip(("stdin", "stdout", "stderr"), streams, strict=True)):
        os.dup2(descriptor, number)
        os.close(descriptor)
        old = getattr(sys, name)  # it remembers what kind of file it had
        buffering = 1 if name == "stderr" else -1
        setattr(sys, name, os.fdopen(number, old.mode, buffering, old.encoding, old.errors, "\n", closefd=False))


def main():
    import_everything()
    channel, *streams = fork_for_each_request()
    with open(channel, "rb") as lines:
        (code, *arguments), variables, directory = json.loads(lines.readline())
        fork_and_report(channel, streams)
    take_streams(streams)
    os.chdir(directory)
    os.environ.clear()
    os.environ.update(variables)
    time.tzset()
    sys.argv = ["slimjobs", *arguments]
    exec(code, {"__name__": "__main__"})


if __name__ == "__main__":
    main()
