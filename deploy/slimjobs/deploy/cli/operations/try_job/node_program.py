"""The main program of the temporary node. It reads a `Trial` from stdin, and serves until stdin closes."""

from __future__ import annotations

import os
import secrets
import signal
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import msgspec
import trio

from slimjobs.core.configuration.settings.settings import OrchestratorKind, Settings, read_settings
from slimjobs.core.node.configuration.source import ConfigurationSource
from slimjobs.core.node.host import detect_environment
from slimjobs.deploy.cli.operations.try_job.leftovers import DATA_FOLDER, remove_leftovers
from slimjobs.deploy.cli.operations.try_job.stop_signals import STOP_SIGNALS
from slimjobs.deploy.cli.operations.try_job.temporary_node import NodeFailed, NodeReady
from slimjobs.deploy.cli.operations.try_job.trial import Trial
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import drop_unread_messages
from slimjobs.http.lean_imports import import_web_framework
lazy from slimjobs.core.orchestrators.containers.engine import Engine, EngineError, socket_path
lazy from slimjobs.deploy.server.assembly import RunningNode, run_node
lazy from slimjobs.deploy.server.log_messages import configure_logging
lazy from slimjobs.deploy.server.process import failures_as_exit_codes
lazy from slimjobs.deploy.server.serve import EXIT_CODES


def main() -> None:
    drop_unread_messages()
    # An init system signals all processes of a unit. The command gets the signal too, and cancels the run.
    for number in STOP_SIGNALS:
        signal.signal(number, lambda *_: None)
    if not (line := sys.stdin.buffer.readline()).endswith(b"\n"):
        return
    trial = msgspec.json.decode(line, type=Trial)
    import_web_framework()
    try:
        with _private_directory(trial.orchestrator) as directory, failures_as_exit_codes(EXIT_CODES):
            trio.run(_serve_until_eof, trial, directory)
    except CommandError as error:
        _reply(NodeFailed(error.code, str(error)))


@contextmanager
def _private_directory(orchestrator: OrchestratorKind) -> Iterator[Path]:
    try:
        directory = Path(tempfile.mkdtemp(prefix="slimjobs-try-"))
    except OSError as error:
        raise CommandError(ExitCode.FAILED, f"cannot create a temporary directory: {error}") from None
    try:
        yield directory
    finally:
        remove_leftovers(directory, orchestrator)


async def _serve_until_eof(trial: Trial, directory: Path) -> None:
    async with trio.open_nursery() as nursery:
        nursery.start_soon(_serve, trial, directory)
        await trio.lowlevel.wait_readable(sys.stdin)
        nursery.cancel_scope.cancel()


async def _serve(trial: Trial, directory: Path) -> None:
    """Run the node until it is cancelled, which kills the job's processes."""
    token = secrets.token_hex(32)
    settings = _settings(directory, token, trial.orchestrator)
    configure_logging(settings.log_level, settings.log_format)
    if trial.orchestrator is OrchestratorKind.DOCKER:
        await _check_engine()
    source = ConfigurationSource("{}")
    source.configuration = trial.configuration()
    async with trio.open_nursery() as nursery:
        running: RunningNode = await nursery.start(run_node, settings, source, trio.Event())
        await running.ready.wait()
        _reply(NodeReady(running.url, token, str(directory)))


def _settings(directory: Path, token: str, orchestrator: OrchestratorKind) -> Settings:
    """Write the token's file, and return the node's settings. They ignore the environment's variables."""
    try:
        (tokens := directory / "tokens").touch(0o600)
        tokens.write_text(f"try:{token}\n")
    except OSError as error:
        raise CommandError(ExitCode.FAILED, f"cannot write to {directory.parent}: {error.strerror}") from None
    flags = {
        "--orchestrator": orchestrator.value,
        "--directory": str(directory / DATA_FOLDER),
        "--node-name": "try",
        "--http-host": "127.0.0.1",
        "--http-port": "0",
        "--trusted-networks": "none",
        "--access-token-file": str(tokens),
        "--max-memory-bytes": "0",
        "--log-level": "error",
        "--log-format": "console",
    }
    result = read_settings({}, flags, detect_environment({}))
    if result.settings is None:
        raise CommandError(ExitCode.USAGE, *result.problems)
    return result.settings


async def _check_engine() -> None:
    """Raise `CommandError` if the container engine does not respond. A node would wait for it for ever."""
    try:
        await Engine(socket_path(os.environ)).ping()
    except EngineError as error:
        raise CommandError(ExitCode.FAILED, f"{error}; for another socket, set DOCKER_HOST") from None


def _reply(message: NodeReady | NodeFailed) -> None:
    with suppress(BrokenPipeError):
        os.write(sys.stdout.fileno(), msgspec.json.encode(message) + b"\n")


if __name__ == "__main__":
    main()
