"""`slimjobs log cat|verify|stat`: reads the event log of a directory without its lock, so a node may be running."""

from __future__ import annotations

import json
from collections import Counter
from itertools import chain
from pathlib import Path

import click

from slimjobs.core.node.event_feed.cursor import OLDEST, Cursor, EventQuery, parse_cursor
from slimjobs.core.node.event_feed.filter import EventFilter, LogResolver
from slimjobs.core.node.event_feed.rendering import render_event
from slimjobs.core.node.event_feed.text import format_event
from slimjobs.deploy.cli.arguments.options import directory_options
from slimjobs.deploy.cli.printing.tables import print_line
from slimjobs.deploy.cli.sources.event_log import (
    LOG_ERRORS,
    PARTIAL_REASON,
    Replayer,
    open_reader,
    read_records,
    retry_if_compacted,
)
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.eventlog.events.record import UnreadableRecord, type_name
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.plural import plural
from slimjobs.eventlog.raft import Index
from slimjobs.eventlog.storage.errors import StorageError
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.log_reader import LogReader, LogStat
from slimjobs.projections.snapshot import state_hash
from slimjobs.projections.state import State


@click.group("log")
def log_group() -> None:
    """Read the event log of a data directory.

    Its node may be running.
    """


@log_group.command("cat")
@click.option("--from", "first", metavar="INDEX", help="First event to show [the oldest kept].")
@click.option("--job", help="Only events of this job's runs.")
@directory_options
def cat(directory: Path, first: str | None, job: str | None, as_json: bool) -> None:
    """Print every event of the log, one per line.

    Exits with 1 if the event at --from is no longer kept.
    """
    start = OLDEST if first is None else parse_cursor(first)
    if start is None:
        raise CommandError(ExitCode.USAGE, f"--from must be an index such as 17 or 17.2, not '{first}'")
    resolver = LogResolver()
    event_filter = EventFilter(resolver, EventQuery(job, viewer=ADMINISTRATOR))
    try:
        reader = open_reader(directory)
        first_index, replayable = reader.start()
        for entry, record in read_records(reader):
            for position, event in enumerate(record.events):
                resolver.observe(event)
                cursor = Cursor(entry.index, position)
                if cursor.key >= start.key and (match := event_filter.select(event)) is not None:
                    fields = render_event(cursor, record, match.event, match.job, viewer=ADMINISTRATOR)
                    if entry.index < replayable:
                        fields["Partial"] = True
                    print_line(format_event(fields, as_json=as_json))
    except (StorageError, UnreadableRecord) as error:
        raise CommandError(ExitCode.DAMAGE, str(error)) from None
    if 1 < start.index < first_index:
        raise CommandError(ExitCode.FAILED, f"the log in {directory} begins later, at index {first_index}")


@log_group.command("verify")
@directory_options
def verify(directory: Path, as_json: bool) -> None:
    """Check every byte and record of the log for damage.

    Exits with 0 only if the log can be used.
    """
    reader = open_reader(directory)
    result = reader.verify()
    problems = [str(damage) for damage in result.damage]
    first_index, records, partial = 1, 0, 0
    if not problems:
        try:
            first_index, records, partial = retry_if_compacted(lambda: _replay_all(directory, reader))
        except LOG_ERRORS as error:
            problems.append(str(error))
    torn = result.torn
    if as_json:
        report = {"Usable": not problems, "LastIndex": result.last_index, "Records": records, "Problems": problems}
        report |= {"TornBytes": torn.dropped_bytes if torn is not None else 0}
        click.echo(json.dumps(report | {"FirstIndex": first_index, "PartialRecords": partial}))
    elif not problems:
        click.echo(f"usable: {records} {plural(records, 'record')} up to index {result.last_index}, all checked")
        if partial:
            click.echo(
                f"{partial} earlier {plural(partial, 'record is', 'records are')} partial: intact, but {PARTIAL_REASON}"
            )
        if first_index > 1:
            click.echo(f"the history before index {first_index} was dropped")
        if torn is not None:
            click.echo(
                f"{torn.file} ends in an incomplete write of {torn.dropped_bytes} bytes, which the next start removes"
            )
    else:
        click.echo(f"not usable; the log can be read up to index {result.last_index}")
    if problems:
        raise CommandError(ExitCode.DAMAGE, *(() if as_json else problems))


def _replay_all(directory: Path, reader: LogReader) -> tuple[Index, int, int]:
    """The first index of the log, and the numbers of replayed and of partial records."""
    log = Replayer(DirectoryOnDisk(directory), reader)
    partial = sum(1 for _ in log.partial())
    return log.first_index, sum(1 for _ in log), partial


@log_group.command("stat")
@directory_options
def stat(directory: Path, as_json: bool) -> None:
    """Show statistics of the log.

    Prints its indices, size and snapshots, its events by type, and the hash of the state.
    """
    try:
        extent, state, events = retry_if_compacted(lambda: _count_events(directory))
    except LOG_ERRORS as error:
        raise CommandError(ExitCode.DAMAGE, str(error)) from None
    report = {
        "Cluster": state.cluster,
        "FirstIndex": extent.first_index,
        "LastIndex": extent.last_index,
        "Term": extent.hard_state.term,
        "LogBytes": extent.log_bytes,
        "Segments": extent.segments,
        "Snapshots": list(extent.snapshots),
        "Queued": len(state.queued),
        "Active": len(state.active),
        "Finished": len(state.finished),
        "Chain": state.chain.hex(),
        "StateHash": state_hash(state).hex(),
        "Events": dict(sorted(events.items())),
    }
    if as_json:
        click.echo(json.dumps(report))
        return
    for name, value in report.items():
        click.echo(f"{name:<12}{' '.join(f'{k}={v}' for k, v in value.items()) if isinstance(value, dict) else value}")


def _count_events(directory: Path) -> tuple[LogStat, State, Counter[str]]:
    """The extent of the log, the state that it leads to, and its events by type."""
    reader = open_reader(directory)
    extent, log = reader.stat(), Replayer(DirectoryOnDisk(directory), reader)
    records = chain((record for _, record in log.partial()), log)
    events = Counter(type_name(event) for record in records for event in record.events)
    return extent, log.state, events
