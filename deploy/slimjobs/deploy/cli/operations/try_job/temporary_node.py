"""Starts the temporary node, notices if it dies, and waits until it has cleaned up."""

from __future__ import annotations

import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import msgspec

from slimjobs.client import Client
from slimjobs.deploy.cli.client import print_warning
from slimjobs.deploy.cli.operations.try_job.leftovers import remove_leftovers
from slimjobs.deploy.cli.operations.try_job.stop_signals import handling
from slimjobs.deploy.cli.operations.try_job.trial import Trial
from slimjobs.deploy.exits import CommandError, ExitCode


class NodeReady(msgspec.Struct, frozen=True, tag="NodeReady"):
    """The node's line on stdout once it takes requests."""

    url: str
    token: str
    directory: str


class NodeFailed(msgspec.Struct, frozen=True, tag="NodeFailed"):
    """The node's line on stdout if it cannot start."""

    code: ExitCode
    message: str


@contextmanager
def temporary_node(trial: Trial) -> Iterator[Client]:
    """A client of a new node that has only this job. Raises `CommandError`, also within the block if the node dies."""
    with ExitStack() as stack:
        node = subprocess.Popen(
            [sys.executable, "-P", "-m", f"{__package__}.node_program"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            start_new_session=True,  # ctrl-C is for the command
        )
        stack.callback(_end, node)
        ready = _send(node, trial)
        stack.callback(_clean_up_if_killed, node, Path(ready.directory), trial)

        # A client waits through any outage, so it has to be interrupted.
        def fail_if_ended(*_: object) -> None:
            if node.poll() is not None:
                raise _ended_early(node)

        stack.enter_context(handling(signal.SIGCHLD, fail_if_ended))
        fail_if_ended()
        yield Client(ready.url, token=ready.token, retry_seconds=0, on_retry=lambda _: None, on_warning=print_warning)


def _send(node: subprocess.Popen[bytes], trial: Trial) -> NodeReady:
    assert node.stdin is not None
    assert node.stdout is not None
    with suppress(BrokenPipeError):
        node.stdin.write(msgspec.json.encode(trial) + b"\n")
        node.stdin.flush()
    if not (line := node.stdout.readline()):
        raise _ended_early(node)
    reply: NodeReady | NodeFailed = msgspec.json.decode(line, type=NodeReady | NodeFailed)
    if isinstance(reply, NodeFailed):
        raise CommandError(reply.code, reply.message)
    return reply


def _end(node: subprocess.Popen[bytes]) -> None:
    with suppress(BrokenPipeError), node:  # closes its pipes
        pass
    node.wait()


def _clean_up_if_killed(node: subprocess.Popen[bytes], directory: Path, trial: Trial) -> None:
    _end(node)
    if node.returncode:
        remove_leftovers(directory, trial.orchestrator)


def _ended_early(node: subprocess.Popen[bytes]) -> CommandError:
    code = node.wait()
    how = f"was killed by signal {-code}" if code < 0 else "has stopped"
    return CommandError(ExitCode.FAILED, f"the temporary node {how} before the job had ended")
