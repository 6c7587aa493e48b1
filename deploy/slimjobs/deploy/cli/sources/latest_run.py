"""Lets the name of a job stand for its latest run."""

from __future__ import annotations

from slimjobs.client import AccessDenied
from slimjobs.deploy.cli.arguments.filters import HistoryFilter
from slimjobs.deploy.cli.arguments.options import RUN_ID, run_argument
from slimjobs.deploy.cli.sources.history_source import HistorySource
from slimjobs.deploy.cli.sources.remote_history import RemoteHistory
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr
lazy from slimjobs.core.configuration.nearest import did_you_mean
lazy from slimjobs.deploy.cli.sources.service_status import job_names


def run_or_latest(source: HistorySource, text: str, *, for_output: bool = False) -> str:
    """The run `NAME/ID` or `ID`, or the last triggered run of the job `NAME`. Raises `CommandError`.

    A requeued try that is still queued has no output. With `for_output`, the failed try before it is taken instead.
    """
    # A job's name of 16 letters may look like an id too.
    is_like_id = RUN_ID.fullmatch(text) is not None
    if not text or "/" in text or (is_like_id and source.run(text) is not None):
        return run_argument(text)
    try:
        latest = list(source.rows("runs", HistoryFilter(job=text).checked(), 1))
    except AccessDenied:
        if is_like_id:  # a role with patterns is refused every other name, but this is more likely an unknown run
            return text
        raise
    for row in latest:
        takes_previous = for_output and row["Status"] == "Queued" and row.get("Requeues")
        run = f"{row['Job']}/{row['RetryOf' if takes_previous else 'Id']}"
        print_stderr(f"slimjobs: the latest run is {run}")
        return run
    if is_like_id:
        return text
    source.warn_if_restricted()
    names = job_names(source.client) if isinstance(source, RemoteHistory) else set()
    if text.lower() in names:
        raise CommandError(ExitCode.FAILED, f"no runs of '{text}'")
    if suggestion := did_you_mean(text, names):
        raise CommandError(ExitCode.USAGE, f"no runs of '{text}'{suggestion}")
    return run_argument(text)
