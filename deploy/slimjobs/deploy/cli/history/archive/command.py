"""`slimjobs archive`: copies committed events from a service or a data directory into a signed archive."""

from __future__ import annotations

import json
import math
import signal
import sys
import time
from pathlib import Path
from typing import Final

import click
import msgspec

from slimjobs.client import ClientError, RequestRefused
from slimjobs.client.errors import requested_pause
from slimjobs.client.transport import with_query
from slimjobs.core.audit.archive.archiver import Archiver, ArchiverOptions
from slimjobs.core.audit.archive.errors import ArchiveUnavailable
from slimjobs.core.audit.archive.index.files import open_index_store
from slimjobs.core.audit.archive.keys import read_signing_key
from slimjobs.core.audit.archive.sources import DirectorySource, RecordSource
from slimjobs.core.audit.archive.stores import open_store
from slimjobs.core.node.backups.api import SnapshotPage
from slimjobs.core.node.event_feed.records import RecordPage
from slimjobs.deploy.cli.arguments.options import (
    DurationParameter,
    FileName,
    index_option,
    json_option,
    url_or_directory_options,
)
from slimjobs.deploy.cli.client import command_error, connect
from slimjobs.deploy.cli.history.archive.indexing import Indexing
from slimjobs.deploy.cli.sources.archive_errors import archive_errors, warn
from slimjobs.deploy.exits import ExitCode
from slimjobs.deploy.streams import print_stderr, progress
from slimjobs.eventlog.events.archives import ArchiveAdvanced
from slimjobs.eventlog.plural import plural

MAX_RETRY_PAUSE_SECONDS: Final = 5.0
MAX_INTERVAL_MS: Final = 86_400_000

INDEXING_SECONDS: Final = 30.0
"""How long indexing may keep the archiver from new events. An archive of years takes hours to index."""


class ServiceSource:
    """The `RecordSource` of a running service. Raises `ClientError`."""

    is_current = True

    def __init__(self, url: str, *, reports: bool, follows: bool = False) -> None:
        self._client = connect(url, waits_for_outages=not follows)
        self._reports = reports
        self._warning = ""
        self.location = self._client.transport.url

    def page(self, first: int, *, accept_gap: bool) -> RecordPage:
        path = with_query("/log/records", {"from": first, "acceptGap": "true" if accept_gap else None})
        return msgspec.convert(self._client.request("GET", path).body, RecordPage)

    def snapshot(self, first: int, offset: int) -> SnapshotPage:
        path = with_query("/log/snapshot", {"from": first, "offset": offset})
        return msgspec.convert(self._client.request("GET", path).body, SnapshotPage)

    # Archiving must go on if the cluster cannot record its progress, especially when the cluster's disks are full.
    def report(self, progress: ArchiveAdvanced) -> int:
        if not self._reports:
            return 0
        body = {"Through": progress.through, "GapFirst": progress.gap_first, "GapLast": progress.gap_last}
        try:
            response = self._client.transport.request("PUT", f"/archives/{progress.archive}", body, is_write=False)
        except RequestRefused as refused:
            if refused.status not in (409, 507):
                raise
            if self._warning != (warning := f"retention does not know how far this archive is: {refused}"):
                warn(warning)
            self._warning = warning
            return 0
        self._warning = ""
        return int(response.body["Through"])


def _retry_pause(error: ClientError | ArchiveUnavailable, interval_ms: int) -> float:
    """The seconds before the next round of --follow. A `Retry-After` may extend them up to the interval."""
    requested = requested_pause(error) if isinstance(error, ClientError) else 0
    return min(interval_ms / 1000, max(MAX_RETRY_PAUSE_SECONDS, requested))


@click.command()
@click.argument("destination")
@click.option("--key", "key_file", required=True, type=FileName(path_type=Path), help="From 'slimjobs audit keygen'.")
@click.option("--follow", is_flag=True, help="Go on until stopped, and retry after temporary errors.")
@click.option("--interval", type=DurationParameter(), default="1m", help="The pause between rounds of --follow [1m].")
@click.option("--keep-values", is_flag=True, help="Create an archive with variables and output in the clear.")
@click.option("--rotate-key", is_flag=True, help="Continue an archive that the replaced key has signed so far.")
@click.option("--accept-gap", is_flag=True, help="Record dropped entries as a gap, even if another node may have them.")
@click.option("--no-report", is_flag=True, help="Do not make the cluster keep its log for this archive.")
@index_option()
@json_option
@url_or_directory_options
def archive(
    destination: str,
    key_file: Path,
    follow: bool,
    interval: int,
    keep_values: bool,
    rotate_key: bool,
    accept_gap: bool,
    no_report: bool,
    index: str | None,
    as_json: bool,
    url: str,
    directory: Path | None,
) -> None:
    """Copy events into a signed archive.

    DESTINATION is a directory or s3://BUCKET/PREFIX. An existing archive is continued, and no file is ever replaced.
    """
    if not 0 < interval <= MAX_INTERVAL_MS:
        raise click.UsageError("--interval must be from 1s to 1d.")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(ExitCode.OK if follow else 128 + signal.SIGTERM))
    options = ArchiverOptions(keep_values, rotate_key, accept_gap)
    with archive_errors():
        key, store = read_signing_key(key_file), open_store(destination)
        source: RecordSource = (
            DirectorySource(directory) if directory else ServiceSource(url, reports=not no_report, follows=follow)
        )
        index_store = open_index_store(destination, index)
        indexing = Indexing(index_store, warn, rotate_key=rotate_key)
        archiver: Archiver | None = None
        shown, failure = -1, ""
        while True:
            try:
                archiver = archiver or Archiver(store, key, source, options, index_store)
                _copy(archiver, indexing)
            except (ClientError, ArchiveUnavailable) as error:
                if not follow or (isinstance(error, ClientError) and not error.is_temporary):
                    raise
                if failure != (text := str(command_error(error) if isinstance(error, ClientError) else error)):
                    warn(f"{text}; retrying")
                failure = text
                time.sleep(_retry_pause(error, interval))
                continue
            is_behind = indexing.work(archiver, INDEXING_SECONDS if follow else math.inf)
            if archiver.manifest.part != shown or failure:
                _print_summary(archiver, source, as_json)
            shown, failure = archiver.manifest.part, ""
            if not follow:
                return
            if not is_behind:
                time.sleep(interval / 1000)


def _copy(archiver: Archiver, indexing: Indexing) -> None:
    def after_part(index: int, target: int) -> None:
        report(index, target)
        while archiver.new_gaps:
            gap = archiver.new_gaps.pop(0)
            warn(f"the entries {gap.first} to {gap.last} were dropped before they were archived; the gap is recorded")
            indexing.work(archiver, INDEXING_SECONDS)  # at once, before retention drops the snapshot after the gap

    with progress("log entries") as report:
        archiver.step(after_part)


def _print_summary(archiver: Archiver, source: RecordSource, as_json: bool) -> None:
    header, manifest = archiver.header, archiver.manifest
    if as_json:
        summary = {"Archive": header.archive, "Cluster": header.cluster, "Parts": manifest.part + 1}
        click.echo(json.dumps(summary | {"Lines": manifest.size, "LastIndex": manifest.index}))
    else:
        click.echo(
            f"archive {header.archive}: {manifest.size} {plural(manifest.size, 'line')}, up to index {manifest.index}"
        )
    if isinstance(source, DirectorySource) and source.unconfirmed:
        print_stderr(
            f"slimjobs: {source.unconfirmed} later {plural(source.unconfirmed, 'entry is', 'entries are')} left out, "
            "since the directory of one of several nodes does not show what is committed; --url gets all"
        )
