"""`slimjobs cluster recover`: makes a new cluster from the last node of a lost one, or from a backup."""

from __future__ import annotations

import sqlite3
import sys
from contextlib import nullcontext
from functools import partial
from pathlib import Path

import click
import msgspec

from slimjobs.core.configuration.settings.settings import Settings
from slimjobs.core.node.backups.blocks import BlockReader, BrokenBackup, NewerBackup
from slimjobs.core.node.backups.recovery import NothingToRecover, Recovered, recover_directory
from slimjobs.core.node.backups.restoration import DirectoryNotEmpty, restore_directory
from slimjobs.core.node.held_level import LevelTooOldToHold, check_level_can_be_held
from slimjobs.core.node.history.api import HistoryError
from slimjobs.core.orchestrators.errors import DamagedObject
from slimjobs.core.orchestrators.process.copied_objects import abandon_objects
from slimjobs.deploy.cli.arguments.options import FileName, json_option, load_settings
from slimjobs.deploy.cli.operations.cluster.ownership import as_owner_of
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.server.directory import RUNNER_FOLDER, DirectoryUnusable, prepare_directory
from slimjobs.deploy.server.process import ExitCodes
from slimjobs.eventlog import paths
from slimjobs.eventlog.events.record import UnreadableRecord
from slimjobs.eventlog.plural import plural
from slimjobs.eventlog.storage.errors import DirectoryLocked, NewerFormat, OutOfSpace, StorageError
from slimjobs.eventlog.storage.store import StorageOptions
from slimjobs.projections.fold import BrokenLog
from slimjobs.projections.snapshot import UnreadableSnapshot

_EXIT_CODES: ExitCodes = {
    NothingToRecover: ExitCode.FAILED,
    DirectoryUnusable: ExitCode.USAGE,
    PermissionError: ExitCode.USAGE,
    DirectoryLocked: ExitCode.IN_USE,
    NewerFormat: ExitCode.USAGE,
    LevelTooOldToHold: ExitCode.USAGE,
    StorageError: ExitCode.DAMAGE,
    BrokenLog: ExitCode.DAMAGE,
    DamagedObject: ExitCode.DAMAGE,
    UnreadableRecord: ExitCode.DAMAGE,
    UnreadableSnapshot: ExitCode.DAMAGE,
}

_RESTORE_EXIT_CODES: ExitCodes = {
    DirectoryNotEmpty: ExitCode.USAGE,
    FileNotFoundError: ExitCode.USAGE,
    NotADirectoryError: ExitCode.USAGE,
    PermissionError: ExitCode.USAGE,
    NewerBackup: ExitCode.USAGE,
    BrokenBackup: ExitCode.DAMAGE,
    HistoryError: ExitCode.FAILED,
    OutOfSpace: ExitCode.FAILED,
    OSError: ExitCode.FAILED,
    sqlite3.Error: ExitCode.FAILED,
    **_EXIT_CODES,
}


@click.command("recover")
@click.option(
    "--from",
    "backup",
    metavar="FILE",
    type=FileName(path_type=Path, dir_okay=False, allow_dash=True),
    help="Restore this file of 'slimjobs cluster backup' ('-' is stdin) into an empty directory.",
)
@click.option(
    "--paused",
    is_flag=True,
    help="For a copy: start no run and send no notification until 'slimjobs pool resume all'.",
)
@click.option(
    "--yes", is_flag=True, help="Confirm that the other nodes are lost, or that this is a copy. Not needed with --from."
)
@json_option
@click.option("--directory", metavar="SlimData__Directory", help="The data directory [./data].")
@click.option(
    "--name",
    "--node-name",
    "node_name",
    metavar="SlimData__Name",
    help="This node's name among the peers [the host name].",
)
def recover_cluster(
    backup: Path | None, paused: bool, yes: bool, as_json: bool, directory: str | None, node_name: str | None
) -> None:
    """Continue with one node after the majority is lost for good, or with a backup after all nodes are lost.

    Stop the node first: its directory becomes a new cluster of one node. Acknowledged runs that only the other nodes
    had are lost. Queued runs stay queued; runs that had started fail with the reason ClusterRecovered. The other nodes
    can rejoin only with empty data directories.

    With --from, queues that have runs or await a group's follow-up start paused, and schedules make up for no past
    time, since all of these may have run after the backup.

    Root writes the files as the owner of the directory. A new directory gets the owner of the folder above it.
    """
    settings = load_settings({"directory": directory, "node_name": node_name})
    if paused and settings.hold_event_level:
        raise CommandError(
            ExitCode.USAGE,
            "--paused cannot be used while SlimData__HoldEventLevel is set, since the previous release would send the "
            "notifications. Unset it for this command. Nothing was changed.",
        )
    result = _from_directory(settings, yes, paused) if backup is None else _from_backup(settings, backup, paused)
    if as_json:
        click.echo(msgspec.json.encode(result).decode())
        return
    click.echo(f"{settings.directory} is now the cluster {result.cluster}, with {result.name} as its only node.")
    click.echo(f"It was part of {result.before}. Its log ends at index {result.index}.")
    click.echo(
        f"{result.queued} {plural(result.queued, 'run is', 'runs are')} queued; {result.failed} that had started "
        f"{plural(result.failed, 'has', 'have')} failed with the reason ClusterRecovered."
    )
    if result.paused:
        click.echo(
            f"These queues are paused, since their runs may have run already: {', '.join(result.paused)}. "
            "Check them, then use 'slimjobs queue resume NAME'."
        )
    if result.is_paused_copy:
        click.echo("It starts no run and sends no notification until you use 'slimjobs pool resume all'.")
    else:
        click.echo(
            "Start it with the same SlimData__Peers as before; the other nodes can join with empty data directories."
        )


def _from_directory(settings: Settings, is_confirmed: bool, pauses: bool) -> Recovered:
    if not is_confirmed:
        raise CommandError(
            ExitCode.USAGE,
            f"{settings.directory} would become a cluster of its own; everything that only the other nodes have would "
            "be lost.",
            "If this is a copy, or those nodes are lost for good, confirm with --yes. Nothing was changed.",
        )
    if not paths.exists(settings.directory):
        raise CommandError(
            ExitCode.FAILED, f"{settings.directory} does not exist; set SlimData__Directory to the directory of the log"
        )
    try:
        with as_owner_of(settings.directory):
            files = prepare_directory(settings.directory)
            on_copy = partial(abandon_objects, settings.directory / RUNNER_FOLDER)
            return recover_directory(
                files,
                _options(settings),
                settings.node_name,
                pauses=pauses,
                holds_level=settings.hold_event_level,
                on_copy=on_copy,
            )
    except tuple(_EXIT_CODES) as error:
        raise CommandError(_exit_code(error, _EXIT_CODES), str(error)) from None


def _from_backup(settings: Settings, backup: Path, pauses: bool) -> Recovered:
    try:
        with (
            nullcontext(sys.stdin.buffer) if str(backup) == "-" else backup.open("rb") as file,
            as_owner_of(settings.directory),
        ):
            return restore_directory(
                BlockReader(file.read),
                settings.directory,
                settings.node_name,
                _options(settings),
                pauses=pauses,
                holds_level=settings.hold_event_level,
            )
    except tuple(_RESTORE_EXIT_CODES) as error:
        code = _exit_code(error, _RESTORE_EXIT_CODES)
        reason = f"{error.filename}: {error.strerror}" if isinstance(error, OSError) and error.filename else error
        raise CommandError(code, f"the backup cannot be restored: {reason}", "Nothing was changed.") from None


def _options(settings: Settings) -> StorageOptions:
    return StorageOptions(check=check_level_can_be_held if settings.hold_event_level else None)


def _exit_code(error: BaseException, codes: ExitCodes) -> ExitCode:
    return next(code for kind, code in codes.items() if isinstance(error, kind))
