"""`slimjobs backup` and `restore`: write the schedules of a log to a file, and restore them to a running service."""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Iterable
from pathlib import Path

import click

from slimjobs.client import Client
from slimjobs.core.node.backups.document import (
    BackupChanged,
    BackupHead,
    UnusableBackup,
    document,
    document_parts,
    errors_of,
    head_of,
    read,
    split,
)
from slimjobs.core.node.backups.policy import BackupAction, next_action
from slimjobs.core.node.backups.reading import read_any, read_summary
from slimjobs.core.node.backups.slimfaas_cron import warnings_of
from slimjobs.deploy.cli.arguments.options import FileName, client_options, directory_options
from slimjobs.deploy.cli.client import connect, read_json
from slimjobs.deploy.cli.sources.event_log import LOG_ERRORS, open_replayer, retry_if_compacted
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr, printable
from slimjobs.eventlog import paths
from slimjobs.eventlog.events.queues import PoolPaused
from slimjobs.eventlog.events.schedules import BackupRestored, schedule_id_text
from slimjobs.eventlog.plural import plural
from slimjobs.eventlog.storage.files import write_atomically
from slimjobs.projections.queues.restrictions import describe_pool_pause, describe_restriction, restriction_of
from slimjobs.projections.schedules.backups import Backup, BackupSchedule, backup_of
from slimjobs.projections.state import State


@click.command("backup")
@click.argument("file", required=False, type=FileName(path_type=Path, dir_okay=False))
@click.option("--dry-run", is_flag=True, help="Write nothing; only report what would be backed up.")
@directory_options
def back_up(directory: Path, file: Path | None, *, dry_run: bool, as_json: bool) -> None:
    """Back up schedules to FILE or stdout.

    Covers the schedules that were added at runtime, not those in the configuration, and the pauses and limits of
    queues. Reads the event log of a data directory; its node may be running. Nodes back up by themselves if
    SlimData__BackupDirectory is set. 'slimjobs cluster backup' also covers runs and the history.
    """
    state = _read_state(directory)
    head = head_of(backup_of(state))
    if file is not None:
        _check_replaceable(file, head, state.schedules.restored)
    if not dry_run and file is None:
        sys.stdout.buffer.writelines(document_parts(head))
        sys.stdout.buffer.flush()
    elif not dry_run and file is not None:
        try:
            _write(file, document_parts(head))
        except OSError as error:
            raise CommandError(
                ExitCode.FAILED, f"{file} cannot be written: {error.strerror}; its old content is unchanged"
            ) from None
    count = len(head.schedules)
    message = f"{count} {plural(count, 'schedule')} of the cluster {head.cluster}, at index {head.index}"
    if as_json and (dry_run or file is not None):
        click.echo(json.dumps({"Cluster": head.cluster, "Index": head.index, "Schedules": len(head.schedules)}))
    else:
        print_stderr(f"slimjobs: {message}{'; nothing was written' if dry_run else ''}")
    print_stderr(
        "slimjobs: this backup has only the schedules that were added at runtime, pauses and limits. It leaves out "
        "the configuration with its schedules, all runs and the history; `slimjobs cluster backup` saves those too"
    )


# Write into a device or pipe, and follow a symbolic link: an atomic rename would replace them with a regular file.
def _write(file: Path, content: Iterable[bytes]) -> None:
    if paths.exists(file) and not paths.is_file(file):
        with file.open("wb") as stream:
            stream.writelines(content)
    else:
        write_atomically(file.resolve(), content)


def _read_state(directory: Path) -> State:
    def read() -> State:
        log = open_replayer(directory, with_runs=False)
        for _ in log:
            pass
        return log.state

    try:
        return retry_if_compacted(read)
    except LOG_ERRORS as error:
        raise CommandError(ExitCode.DAMAGE, str(error)) from None


# A nightly backup still runs after the log was lost, and must not overwrite the only copy of the schedules.
def _check_replaceable(file: Path, head: BackupHead, restored: BackupRestored | None) -> None:
    if not paths.is_file(file):
        return
    try:
        with file.open("rb") as stream:
            existing = read_summary(stream) if stream.peek(1) else None
    except UnusableBackup as error:
        raise CommandError(ExitCode.FAILED, f"{file} is not a readable backup ({error}); it was not changed") from None
    except OSError as error:
        raise CommandError(ExitCode.FAILED, f"{file} cannot be read: {error.strerror}; it was not changed") from None
    if existing is not None and existing.cluster == head.cluster and existing.index > head.index:
        message = f"{file} was made at index {existing.index}, but this log ends at {head.index}: another node has more"
        raise CommandError(
            ExitCode.FAILED, f"{message}; it was not changed: back up that node's log, or write to another file"
        )
    if existing is not None and next_action(head, restored, existing, exists=True) in (
        BackupAction.REFUSE,
        BackupAction.SET_ASIDE,
    ):
        message = f"{file} belongs to the cluster {existing.cluster}, but this log to {head.cluster}"
        raise CommandError(ExitCode.FAILED, f"{message}; it was not changed: restore it, or write to another file")


@click.command("restore")
@click.argument("file", type=FileName(path_type=Path, allow_dash=True))
@click.option("--dry-run", is_flag=True, help="Change nothing; only list the schedules that would be added.")
@click.option("--edited", is_flag=True, help="Accept a backup whose checksum does not match, because it was edited.")
@client_options
def restore_backup(url: str, file: Path, *, dry_run: bool, edited: bool, as_json: bool) -> None:
    """Restore schedules from a backup.

    Adds the schedules, pauses and limits in FILE ('-' is stdin) that the running service does not have. Missing
    runs are not made up. Existing ones are not changed, so it is safe to repeat.

    FILE may be SlimFaas' schedule-jobs-backup.json. Its invalid entries are listed, and make the exit code 1.
    """
    try:
        head = read_any(_read_file(file), time.time_ns() // 1_000_000, edited=edited)
        backup = read(head)
    except UnusableBackup as error:
        hint = " (--edited accepts it)" if isinstance(error, BackupChanged) else ""
        raise CommandError(ExitCode.USAGE, f"this backup cannot be used: {error}{hint}") from None
    client = connect(url)
    if dry_run:
        _print_dry_run(client, backup, as_json)
    else:
        _restore(client, head, as_json)
    for each in backup.restrictions:
        if isinstance(each, PoolPaused):
            print_stderr(printable(f"slimjobs: in the backup: {describe_pool_pause(each)}"))
        elif (restriction := restriction_of(each, backup.at)) is not None:
            print_stderr(printable(f"slimjobs: in the backup: {describe_restriction(each.job, restriction)}"))
    for warning in warnings_of(head):
        print_stderr(f"slimjobs: warning: {warning}")
    if errors := errors_of(head):
        raise CommandError(ExitCode.FAILED, *(f"cannot be restored: {error}" for error in errors))


def _restore(client: Client, head: BackupHead, as_json: bool) -> None:
    restored = known = 0
    for part in split(head):
        result = client.request("POST", "/cluster/restore", document(part)).body
        restored, known = restored + result["Restored"], known + result["Known"]
        if len(part.schedules) < len(head.schedules):
            print_stderr(
                f"slimjobs: {restored + known} of {len(head.schedules)} {plural(len(head.schedules), 'schedule')}"
            )
    if as_json:
        click.echo(json.dumps({"Restored": restored, "Known": known}))
    else:
        click.echo(
            f"{restored} {plural(restored, 'schedule')} restored; "
            f"{known} already existed and {plural(known, 'was', 'were')} not changed"
        )


def _read_file(file: Path) -> bytes:
    try:
        return sys.stdin.buffer.read() if str(file) == "-" else file.read_bytes()
    except OSError as error:
        raise CommandError(ExitCode.USAGE, f"{file} cannot be read: {error.strerror}") from None


def _print_dry_run(client: Client, backup: Backup, as_json: bool) -> None:
    existing = {job: _schedule_ids(client, job) for job in dict.fromkeys(each.job for each in backup.schedules)}
    new = [each for each in backup.schedules if _id(each) not in existing[each.job]]
    known = len(backup.schedules) - len(new)
    if as_json:
        click.echo(
            json.dumps({"Restored": len(new), "Known": known, "Ids": [f"{each.job}/{_id(each)}" for each in new]})
        )
        return
    for each in new:
        start = f" from {each.plan.not_before}" if each.plan.not_before else ""
        end = f" until {each.plan.not_after}" if each.plan.not_after else ""
        click.echo(f"{each.job}/{_id(each)} {each.plan.expression} {each.plan.time_zone}{start}{end}")
    print_stderr(
        f"slimjobs: {len(new)} {plural(len(new), 'schedule')} would be restored; "
        f"{known} already {plural(known, 'exists', 'exist')}; nothing was changed"
    )


def _schedule_ids(client: Client, job: str) -> set[str]:
    with read_json(client, f"/job-schedules/{job}") as reader:
        return {row["Id"] for row in reader.values()}


def _id(backed: BackupSchedule) -> str:
    return schedule_id_text(backed.schedule)
