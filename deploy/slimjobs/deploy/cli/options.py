"""Options and parameter types that several commands share."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, TypeVar

import click

from slimjobs.deploy.exits import Ended, Exit
from slimjobs.deploy.streams import tell

if TYPE_CHECKING:
    from slimjobs.core.configuration.settings import Settings

MAX_MS: Final = 253_402_300_799_999
"""The end of the year 9999, in Unix ms."""

PEERS: Final = "slimdata__peers"

_F = TypeVar("_F", bound=Callable[..., Any])


class FileName(click.Path):
    """Rejects an empty file name: it usually comes from an unset shell variable."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        if not str(value).strip():
            self.fail("the name of the file is empty", param, ctx)
        return super().convert(value, param, ctx)


class TimeParameter(click.ParamType[int]):
    """A time: ISO 8601 (UTC if it names no time zone), or Unix milliseconds."""

    name = "time"
    least = 100_000_000_000
    """A smaller number is probably Unix seconds, or a date such as 20260301."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> int:
        if isinstance(value, int):
            return value
        try:
            if value.isdecimal() and int(value) >= self.least:
                return int(value)
            at = datetime.fromisoformat(value)
        except ValueError:
            said = f"'{value}' is not a valid {self.name} such as 2026-03-01, 2026-03-01T12:00:00Z or 1772366400000"
            self.fail(said, param, ctx)
        return int((at if at.tzinfo is not None else at.replace(tzinfo=UTC)).timestamp() * 1000)


def settings_of(flags: Mapping[str, str | None], *, is_node: bool = True) -> Settings:
    """The settings from the environment and the given flags. Raises `Ended` with all problems.

    Commands that run no node ignore the peers, which the nodes' settings may have put into the environment.
    """
    from slimjobs.core.configuration.place import find_place
    from slimjobs.core.configuration.settings import SETTINGS, read_settings

    given = {each.flag: value for each in SETTINGS if (value := flags.get(each.field)) is not None}
    environment = {key: value for key, value in os.environ.items() if is_node or key.casefold() != PEERS}
    reading = read_settings(environment, given, find_place(environment))
    for warning in reading.warnings:
        tell(f"slimjobs: {warning}")
    if reading.settings is None:
        raise Ended(Exit.USAGE, *reading.problems)
    return reading.settings


def takes_url(command: _F) -> _F:
    """Add the options that all clients have."""
    command = click.option("--json", "as_json", is_flag=True, help="Print the service's answer as JSON.")(command)
    return takes_url_alone(command)


def takes_url_alone(command: _F) -> _F:
    """Add only the option for the service's URL."""
    has_certificate = any(
        key.casefold() == "slimfaas__httptlscertificate" and value for key, value in os.environ.items()
    )
    return click.option(
        "--url",
        envvar="SLIMJOBS_URL",
        show_envvar=True,
        default=f"{'https' if has_certificate else 'http'}://127.0.0.1:5000",
        show_default=True,
        help="URL of the service. Several, separated by commas, are tried in turn.",
    )(command)


def takes_directory(command: _F) -> _F:
    """Add the options of commands that read a data directory. The command gets the directory as a `Path`."""
    command = click.option("--json", "as_json", is_flag=True, help="JSON on stdout.")(command)
    return click.option(
        "--directory", metavar="SlimData__Directory", callback=_directory, help="The data directory [./data]."
    )(command)


def _directory(context: click.Context, _: click.Parameter, given: str | None) -> Path | None:
    return None if context.resilient_parsing else settings_of({"directory": given}, is_node=False).directory
