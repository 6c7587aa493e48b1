"""Opens the history that `--url`, `--directory` or `--archive` names.

The offline readers are imported only when needed: they load SQLite and the projections.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from slimjobs.client import NotFound
from slimjobs.deploy.cli.arguments.options import ArchiveLocation, LogLocation
from slimjobs.deploy.cli.client import connect
from slimjobs.deploy.cli.sources.history_source import HistorySource
from slimjobs.deploy.cli.sources.remote_history import RemoteHistory
lazy from slimjobs.deploy.cli.sources.archive import open_archived_history
lazy from slimjobs.deploy.cli.sources.offline_history import open_offline_history


@contextmanager
def open_source(url: str, directory: LogLocation | None, *, quiet: bool = False) -> Iterator[HistorySource]:
    """The history in the directory or archive if one is given, else that of the service.

    With `quiet`, opening it prints only warnings.
    """
    if directory is None:
        remote = RemoteHistory(connect(url))
        try:
            yield remote
        except NotFound:  # a private run gets the same response as an unknown one
            remote.warn_if_restricted()
            raise
        return
    if isinstance(directory, ArchiveLocation):
        with open_archived_history(directory, quiet=quiet) as archived:
            yield archived
        return
    with open_offline_history(directory) as source:
        yield source
