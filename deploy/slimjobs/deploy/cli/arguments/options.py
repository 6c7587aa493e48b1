"""Options and parameter types that several commands share."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Callable, Mapping
from datetime import UTC, date, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple

import click
from click.core import ParameterSource

from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr, print_terminal_note, printable
lazy from slimjobs.core.configuration.settings.settings import SETTINGS, Settings, read_settings
lazy from slimjobs.core.node.host import detect_environment
lazy from slimjobs.deploy.cli.arguments.typed_times import utc_note

MAX_MS: Final = 253_402_300_799_999
"""The end of the year 9999, in Unix ms."""

MIN_TIME_MS: Final = 100_000_000_000
"""A time in 1973, in Unix ms. Smaller numbers are log indices."""

_UNIT_SECONDS: Final = {"s": 1, "m": 60, "h": 3600, "d": 86_400, "w": 604_800}

PEERS_VARIABLE: Final = "slimdata__peers"

RUN_ID: Final = re.compile("[a-z2-7]{16}")

PRIORITY: Final = click.IntRange(-9, 9)

_ARCHIVE: Final = "slimjobs.archive"


class FileName(click.Path):
    """Rejects an empty file name: it usually comes from an unset shell variable."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        if not str(value).strip():
            self.fail("the name of the file is empty", param, ctx)
        return super().convert(value, param, ctx)


class TimeParameter(click.ParamType[int]):
    """A time: ISO 8601 (UTC if it names no time zone), Unix milliseconds, or a duration before now such as 12h."""

    name = "time"
    minimum = MIN_TIME_MS
    """A smaller number is probably Unix seconds, or a date such as 20260301."""
    accepts_durations = True

    def convert(self, value: str | int, param: click.Parameter | None, ctx: click.Context | None) -> int:
        if isinstance(value, int):
            return value
        try:
            if value.isdecimal() and int(value) >= self.minimum:
                return min(int(value), MAX_MS)
            if self.accepts_durations and (ago := _duration_ms(value)) is not None:
                return max(MIN_TIME_MS, int(time.time() * 1000) - ago)
            at = datetime.fromisoformat(value)
        except ValueError:
            ago_example = "12h (ago), " if self.accepts_durations else ""
            examples = f"{ago_example}2026-03-01, 2026-03-01T12:00:00Z or 1772366400000"
            self.fail(f"'{value}' is not a valid {self.name} such as {examples}", param, ctx)
        since_epoch = (at if at.tzinfo is not None else at.replace(tzinfo=UTC)) - datetime.fromtimestamp(0, UTC)
        at_ms = since_epoch // timedelta(milliseconds=1)  # a float could be a millisecond short
        is_typed = ctx is not None and not ctx.resilient_parsing
        may_be_local = at.tzinfo is None and is_typed and at.year in DayParameter.years
        if may_be_local and (note := utc_note(value, at)):
            print_terminal_note(printable(f"slimjobs: {note}"))
        return min(max(MIN_TIME_MS, at_ms), MAX_MS)


class InstantParameter(TimeParameter):
    """An absolute time only. A duration such as 12h is refused, because in other options it means 12 hours ago."""

    accepts_durations = False


class DayParameter(click.ParamType[date]):
    """A calendar day, without a time or a zone."""

    name = "day"
    years = range(1974, 9000)
    """From `MIN_TIME_MS` to the last instant of a schedule."""

    def convert(self, value: str | date, param: click.Parameter | None, ctx: click.Context | None) -> date:
        try:
            day = value if isinstance(value, date) else date.fromisoformat(value)
        except ValueError:
            self.fail(f"'{value}' is not a valid day such as 2026-03-01", param, ctx)
        if day.year not in self.years:
            self.fail(f"the year must be from {self.years[0]} to {self.years[-1]}", param, ctx)
        return day


class DurationParameter(click.ParamType[int]):
    """A duration such as 1h30m, in milliseconds."""

    name = "duration"

    def convert(self, value: str | int, param: click.Parameter | None, ctx: click.Context | None) -> int:
        if (duration := value if isinstance(value, int) else _duration_ms(value)) is None:
            self.fail(f"'{value}' is not a valid duration such as 90s, 1h30m or 7d", param, ctx)
        return duration


def _duration_ms(text: str) -> int | None:
    if not re.fullmatch(r"([0-9]{1,30}[smhdw])+", text):
        return None
    return 1000 * sum(int(count) * _UNIT_SECONDS[unit] for count, unit in re.findall(r"([0-9]+)(.)", text))


def instant_or_delay(instant: int | None, delay_ms: int | None, options: str) -> int | None:
    """The given instant, or the time after the given delay, in Unix ms.

    Giving both is a usage error, whose message names the two `options`.
    """
    if instant is not None and delay_ms is not None:
        raise click.UsageError(f"Give only one of {options}.")
    return instant if delay_ms is None else min(int(time.time() * 1000) + delay_ms, MAX_MS)


def load_settings(flags: Mapping[str, str | None], *, is_node: bool = True) -> Settings:
    """The settings from the environment and the given flags. Raises `CommandError` with all problems.

    Commands that run no node ignore the peers, which the nodes' settings may have put into the environment.
    """
    given = {each.flag: value for each in SETTINGS if (value := flags.get(each.field)) is not None}
    environment = {key: value for key, value in os.environ.items() if is_node or key.casefold() != PEERS_VARIABLE}
    result = read_settings(environment, given, detect_environment(environment))
    for warning in result.warnings:
        print_stderr(f"slimjobs: {warning.text}")
    if result.settings is None:
        raise CommandError(ExitCode.USAGE, *result.problems)
    return result.settings


def combine_options[F: Callable[..., Any]](*decorators: Callable[[Any], Any]) -> Callable[[F], F]:
    """One decorator that adds all these options and arguments. The help lists them in this order."""

    def decorate(command: F) -> F:
        for decorator in reversed(decorators):
            command = decorator(command)
        return command

    return decorate


json_option: Final = click.option("--json", "as_json", is_flag=True, help="Print JSON.")


def client_options[F: Callable[..., Any]](command: F) -> F:
    """Add the options that all clients have."""
    return url_option(json_option(command))


def url_option[F: Callable[..., Any]](command: F) -> F:
    """Add only the option for the service's URL."""
    has_certificate = any(
        key.casefold() == "slimfaas__httptlscertificate" and value for key, value in os.environ.items()
    )
    return click.option(
        "--url",
        envvar="SLIMJOBS_URL",
        show_envvar=True,
        default=f"{'https' if has_certificate else 'http'}://127.0.0.1:5000",
        is_eager=True,  # --directory checks for it
        show_default=True,
        help="URL of the service. Several, separated by commas, are tried in turn. Without a URL or SLIMJOBS_TOKEN, "
        "root uses the service that is installed on this machine.",
    )(command)


def directory_options[F: Callable[..., Any]](command: F) -> F:
    """Add the options of commands that read a data directory. The command gets the directory as a `Path`."""
    command = json_option(command)
    return click.option(
        "--directory", metavar="SlimData__Directory", callback=_directory, help="The data directory [./data]."
    )(command)


def _directory(context: click.Context, _: click.Parameter, given: str | None) -> LogLocation | None:
    return None if context.resilient_parsing else _archive(context, given) or data_directory(given)


def data_directory(given: str | None) -> Path:
    """The given directory, else the one that a node would use."""
    return load_settings({"directory": given}, is_node=False).directory


class ArchiveLocation(NamedTuple):
    """The values of `--archive`, `--index` and `--public-key`. Commands get them in the place of a data directory."""

    location: str
    index_location: str | None = None
    public_key: Path | None = None

    def __str__(self) -> str:
        return self.location


LogLocation = Path | ArchiveLocation


index_option: Final = partial(
    click.option, "--index", metavar="LOCATION", help="Where the archive's index is [the archive's name plus .index]."
)
public_key_option: Final = partial(
    click.option,
    "--public-key",
    metavar="FILE",
    type=FileName(path_type=Path),
    help="Verify all that is read from the archive with this key, and exit with 4 at an alteration.",
)


def archive_option[F: Callable[..., Any]](command: F) -> F:
    """Add `--archive` to a command that has `--directory`. Its `directory` is then a `LogLocation`."""

    def remember(context: click.Context, parameter: click.Parameter, given: object) -> None:
        context.meta.setdefault(_ARCHIVE, {})[parameter.name] = given

    location_option = partial(click.option, "--archive", metavar="ARCHIVE", help="Read this archive instead.")
    for option in (public_key_option, index_option, location_option):
        command = option(callback=remember, is_eager=True, expose_value=False)(command)  # --directory checks for them
    return command


def _archive(context: click.Context, directory: str | None) -> ArchiveLocation | None:
    given = context.meta.get(_ARCHIVE, {})
    if given.get("archive") is None:
        if any(each is not None for each in given.values()):
            raise click.UsageError("--index and --public-key need --archive.")
        return None
    if directory is not None or context.get_parameter_source("url") is ParameterSource.COMMANDLINE:
        raise click.UsageError(f"Give only one of --archive and {'--url' if directory is None else '--directory'}.")
    return ArchiveLocation(given["archive"], given["index"], given["public_key"])


def history_options[F: Callable[..., Any]](command: F) -> F:
    """Add the options of commands that read the history. `directory` is None, or a `LogLocation` that was given."""
    return url_or_directory_options(archive_option(command))


def url_or_directory_options[F: Callable[..., Any]](command: F) -> F:
    """Add the options of commands that read from a service or a directory. `directory` is None unless it was given."""
    command = click.option(
        "--directory",
        metavar="DIRECTORY",
        callback=_directory_without_url,
        help="Read this data directory instead of asking a service. Its node may be running.",
    )(command)
    return url_option(command)


def _directory_without_url(context: click.Context, _: click.Parameter, given: str | None) -> LogLocation | None:
    if context.resilient_parsing:
        return None
    if (archive := _archive(context, given)) is not None or given is None:
        return archive
    if context.get_parameter_source("url") is ParameterSource.COMMANDLINE:
        raise click.UsageError("Give only one of --url and --directory.")
    return data_directory(given)


class IdMissing(CommandError):
    """A text without an id stands where one is needed. If it names a job, `suggesting_ids` replaces the advice."""

    def __init__(self, text: str, problem: str, list_command: str = "history") -> None:
        super().__init__(ExitCode.USAGE, f"{problem}; 'slimjobs {list_command} NAME' shows the ids")
        self.text = text
        self.problem = problem


def split_name_and_id(text: str, kind: str = "run", list_command: str = "history") -> tuple[str, str]:
    """Split NAME/ID. `kind` is the kind of thing it names, and `list_command` the command that lists them. Raises
    `CommandError`.
    """
    if not text:
        raise CommandError(ExitCode.USAGE, f"the {kind} is given as an empty argument; is a variable unset?")
    name, slash, identifier = text.strip("/").partition("/")
    if not slash or not name or not identifier or "/" in identifier:
        raise IdMissing(text, f"'{text}' is not NAME/ID", list_command)
    return name, identifier


def run_argument(text: str) -> str:
    """A run as `NAME/ID`, or as its id alone. Raises `CommandError`."""
    return text if RUN_ID.fullmatch(text) else "/".join(split_name_and_id(text))


def refuse_job_name(text: str | None, option: str) -> None:
    """Raise `IdMissing` if this option, which selects by a run, has got neither an id nor `NAME/ID`."""
    if text and "/" not in text and not RUN_ID.fullmatch(text):
        raise IdMissing(text, f"{option} needs an id, not '{text}'")


def read_parameters(_context: click.Context, _option: click.Parameter, words: tuple[str, ...]) -> dict[str, str]:
    """The callback of an option that is repeated with `NAME=VALUE`."""
    values: dict[str, str] = {}
    for word in words:
        name, has_value, value = word.partition("=")
        if not name or not has_value:
            raise click.BadParameter(f"{word!r} is not NAME=VALUE.")
        if name in values:
            raise click.BadParameter(f"{name!r} is given twice.")
        values[name] = value
    return values


parameters_option: Final = click.option(
    "--param",
    "parameters",
    multiple=True,
    metavar="NAME=VALUE",
    callback=read_parameters,
    help="The value of a parameter that the job declares. May be repeated.",
)
