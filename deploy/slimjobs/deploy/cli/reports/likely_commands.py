"""If a command needs an id and gets the name of a job, its error shows the commands that the user may have meant.

    $ slimjobs retry dump
    slimjobs: 'dump' is not NAME/ID; you may mean:
      failed at 02:31:07 CET: slimjobs retry dump/b4xzykk6ca5bured

The lines have no arguments or parameters. An administrator sees hidden values too, and cron mails errors.

The command itself does nothing, and keeps its exit code. A name of 16 letters, such as `generateinvoices`, is first
taken for an id. It gets the same lines after the error that there is no such run.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from typing import Any, Final

import click
from click.core import ParameterSource

from slimjobs.client import ClientError, NotFound
from slimjobs.deploy.cli.arguments.options import RUN_ID, ArchiveLocation, IdMissing
from slimjobs.deploy.cli.client import Row, command_error
from slimjobs.deploy.cli.printing.run_text import status_text
from slimjobs.deploy.cli.printing.tables import local_time
from slimjobs.deploy.cli.sources.candidates import Wanted, limit_waiting
from slimjobs.deploy.cli.sources.history_source import HistorySource
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import printable
lazy from slimjobs.core.configuration.nearest import did_you_mean
lazy from slimjobs.deploy.cli.arguments.command_line import can_repeat_command, shell_command, typed_command_with
lazy from slimjobs.deploy.cli.sources.history_location import open_source
lazy from slimjobs.deploy.cli.sources.remote_history import RemoteHistory
lazy from slimjobs.deploy.cli.sources.service_status import job_names
lazy from slimjobs.eventlog.events.names import is_job_name

MAX_SHOWN: Final = 3

OpenSource = Callable[[], AbstractContextManager[HistorySource]]


def _source_of_command() -> AbstractContextManager[HistorySource]:
    given = click.get_current_context().params
    return open_source(given["url"], given.get("directory"))


@contextmanager
def suggesting_ids(*, source: OpenSource = _source_of_command, **parameters: Wanted) -> Iterator[None]:
    """Add the likely commands to an error of this block, or of the decorated command.

    Each keyword is the name of one of the command's parameters, and its value says what that parameter takes.
    """
    try:
        yield
    except IdMissing as error:
        for parameter, wanted in parameters.items():
            if error.text in _names_in(parameter):
                raise _explained(error, source, parameter, wanted) from None
        raise
    except (NotFound, CommandError) as error:
        failure = command_error(error) if isinstance(error, NotFound) else error
        if failure.code != ExitCode.FAILED:
            raise
        for parameter, wanted in parameters.items():
            if suggestion := _suggestion_if_id_is_name(source, parameter, wanted):
                raise CommandError(failure.code, str(failure), suggestion) from None
        raise


def _names_in(parameter: str) -> list[str]:
    """The values of this parameter that may be the names of jobs."""
    given = click.get_current_context().params[parameter]
    values = given if isinstance(given, tuple) else [given]
    return [value for value in values if value and is_job_name(value.lower())]


@contextmanager
def _opened(source: OpenSource) -> Iterator[HistorySource]:
    with source() as opened:
        if isinstance(opened, RemoteHistory):
            limit_waiting(opened.client)
        yield opened


def _explained(error: IdMissing, source: OpenSource, parameter: str, wanted: Wanted) -> CommandError:
    job = error.text
    try:
        with _opened(source) as opened:
            if suggestion := _suggestion(opened, job, parameter, wanted):
                return CommandError(error.code, f"{error.problem}; {suggestion}")
            opened.warn_if_restricted()
            return CommandError(error.code, f"{error.problem}; {_why_none(opened, job, wanted)}")
    except (ClientError, CommandError) as failure:
        return CommandError(error.code, f"{error.problem}; the ids cannot be looked up: {failure}")


def _suggestion_if_id_is_name(source: OpenSource, parameter: str, wanted: Wanted) -> str:
    """Empty unless a value that has the form of an id is the name of a job with candidates."""
    for job in filter(RUN_ID.fullmatch, _names_in(parameter)):
        try:
            with _opened(source) as opened:
                suggestion = _suggestion(opened, job, parameter, wanted)
        except ClientError, CommandError:  # the error at hand says more
            return ""
        if suggestion:
            return f"'{job}' is the name of a job; {suggestion}"
    return ""


def _suggestion(source: HistorySource, job: str, parameter: str, wanted: Wanted) -> str:
    """An introduction, and a line for each candidate. Empty if there is none."""
    found = wanted.find(source, job, MAX_SHOWN + 1)
    if not found.rows:
        return ""
    # `wait a b` works only if both names are replaced.
    others = {}
    for other in _names_in(parameter):
        if other != job and not RUN_ID.fullmatch(other):
            for row in wanted.find(source, other, 1).rows:
                others[other] = f"{other}/{row['Id']}"
    lines = [f"{found.introduction}:"]
    for row in found.rows[:MAX_SHOWN]:
        name_and_id = f"{job}/{row['Id']}"
        if can_repeat_command():
            advice = typed_command_with(parameter, {**others, job: name_and_id})
        else:
            advice = f"write {name_and_id} in place of {job}"
        label = _run_label(row) if "Status" in row else _schedule_label(row)
        lines.append(f"  {printable(label)}: {advice}")
    if len(found.rows) > 1 and (listing := _list_command(source, job, wanted)):
        lines.append(f"  to list them all: {listing}")
    return "\n".join(lines)


def _why_none(source: HistorySource, job: str, wanted: Wanted) -> str:
    text = f"as the name of a job, it has no {wanted.noun}"
    if not isinstance(source, RemoteHistory):
        return text
    defined = job_names(source.client)
    return text if job.lower() in defined else text + did_you_mean(job, defined)


def _list_command(source: HistorySource, job: str, wanted: Wanted) -> str | None:
    context = click.get_current_context()
    location: Sequence[str] = ()
    if source.kind == "archive":
        if wanted.listing != "history":
            return None
        location = _archive_options(context.params)
    elif not isinstance(source, RemoteHistory):
        location = ("--directory", source.location)
    elif context.get_parameter_source("url") is ParameterSource.COMMANDLINE:
        location = ("--url", context.params["url"])
    return shell_command([*wanted.listing.split(), job, *location])


def _archive_options(given: Mapping[str, Any]) -> list[str]:
    """The options that read the same archive, and verify it with the same key."""
    archive = given.get("directory") or ArchiveLocation(given["archive"], given["index"], given["public_key"])
    options = ["--archive", archive.location]
    if archive.index_location is not None:
        options += ["--index", archive.index_location]
    if archive.public_key is not None:
        options += ["--public-key", str(archive.public_key)]
    return options


def _run_label(run: Row) -> str:
    status = status_text(run).lower()
    if run["FinishTimestamp"] >= 0:
        return f"{status} at {local_time(run['FinishTimestamp'])}"
    if run["Status"] == "Queued" and "NotBeforeTimestamp" in run:
        return f"due at {local_time(run['NotBeforeTimestamp'])}"
    return f"{status} since {local_time(max(run['InQueueTimestamp'], run['StartTimestamp']))}"


def _schedule_label(schedule: Row) -> str:
    state = "paused" if schedule.get("Paused") else ""
    return ", ".join(filter(None, (schedule.get("Alias"), schedule.get("Schedule"), state))) or "a schedule"
