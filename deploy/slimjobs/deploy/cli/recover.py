"""`slimjobs cluster recover`: continues with one node when the majority of a cluster is lost for good."""

from __future__ import annotations

import click
import msgspec

from slimjobs.core.configuration.settings import Settings
from slimjobs.core.node.recovery import NothingToRecover, recover_directory
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.server.directory import DirectoryUnusable, prepare_directory
from slimjobs.deploy.server.process import ExitCodes
from slimjobs.eventlog.storage.errors import DirectoryLocked, NewerFormat, StorageError
from slimjobs.eventlog.storage.store import StorageOptions
from slimjobs.projections.fold import BrokenLog
from slimjobs.projections.snapshot import UnreadableSnapshot

_EXIT_CODES: ExitCodes = {
    NothingToRecover: ExitCode.FAILED,
    DirectoryUnusable: ExitCode.USAGE,
    DirectoryLocked: ExitCode.IN_USE,
    NewerFormat: ExitCode.USAGE,
    StorageError: ExitCode.DAMAGE,
    BrokenLog: ExitCode.DAMAGE,
    UnreadableSnapshot: ExitCode.DAMAGE,
}


def recover_cluster(settings: Settings, *, yes: bool, as_json: bool) -> None:
    """Turn the directory into a cluster of its own, if `yes` confirms it. Raises `CommandError`."""
    if not yes:
        raise CommandError(
            ExitCode.USAGE,
            f"{settings.directory} would become a cluster of its own; everything that only the other nodes have would "
            "be lost.",
            "If those nodes are lost for good, confirm with --yes. Nothing was changed.",
        )
    if not settings.directory.exists():
        raise CommandError(
            ExitCode.FAILED, f"{settings.directory} does not exist; set SlimData__Directory to the directory of the log"
        )
    try:
        result = recover_directory(prepare_directory(settings.directory), StorageOptions(), settings.node_name)
    except tuple(_EXIT_CODES) as error:
        raise CommandError(
            next(code for kind, code in _EXIT_CODES.items() if isinstance(error, kind)), str(error)
        ) from None
    if as_json:
        click.echo(msgspec.json.encode(result).decode())
        return
    click.echo(f"{settings.directory} is now the cluster {result.cluster}, with {result.name} as its only node.")
    click.echo(f"It was part of {result.before}. Its log ends at index {result.index}.")
    click.echo(
        f"{result.queued} runs are queued; {result.failed} that had started have failed with the reason "
        "ClusterRecovered."
    )
    click.echo(
        "Start it with the same SlimData__Peers as before; the other nodes can join with empty data directories."
    )
