"""`slimjobs diff`: what a configuration would change in the service, or in another configuration."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Final

import click
import msgspec
from click.core import ParameterSource

from slimjobs.client import ClientError
from slimjobs.core.audit.configuration_diff import HIDDEN, Difference, all_declarations, compare_declarations
from slimjobs.deploy.cli.arguments.configuration import load_argument
from slimjobs.deploy.cli.arguments.options import FileName, json_option, load_settings, url_option
from slimjobs.deploy.cli.client import command_error, connect
from slimjobs.deploy.cli.operations.diff.service_diff import ServiceDiff
from slimjobs.deploy.cli.printing.tables import compared_value, print_line
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import discard_output

_CONFIGURATION: Final = FileName(path_type=Path, allow_dash=True)


@click.command("diff")
@click.argument("configuration", type=_CONFIGURATION)
@click.option(
    "--against", metavar="OTHER", type=_CONFIGURATION, help="Compare with this earlier configuration instead."
)
@json_option
@url_option
def diff(configuration: Path, against: Path | None, as_json: bool, url: str) -> None:
    """Show what a jobs configuration would change in the running service.

    CONFIGURATION and OTHER are a file, a folder, or '-' for stdin. Nothing is changed, and the values of variables are
    not printed. With --against, the default time zone is that of the variable SlimFaas__JobDefaultTimeZone.

    Exits with 0 if nothing differs, with 1 if something does, and with 2 for every failure.
    """
    if against is None:
        differences, not_compared = _compare_with_service(configuration, url)
    elif click.get_current_context().get_parameter_source("url") is ParameterSource.COMMANDLINE:
        raise click.UsageError("Give only one of --against and --url.")
    else:
        differences, not_compared = _compare_files(against, configuration), []
    try:
        if as_json:
            report = {"Equal": not differences, "Changes": differences, "NotCompared": not_compared}
            click.echo(msgspec.json.encode(report))
        else:
            for line in _lines(differences, not_compared):
                print_line(line)
    except OSError as error:
        discard_output()
        if not isinstance(error, BrokenPipeError):  # a reader such as `head` does not change the result
            raise CommandError(ExitCode.USAGE, str(error)) from None
    if differences:
        raise CommandError(ExitCode.FAILED)


def _compare_with_service(path: Path, url: str) -> tuple[list[Difference], list[str]]:
    configuration = load_argument(path)
    try:
        service = ServiceDiff(connect(url), configuration)
        return list(service.differences()), list(service.not_compared())
    except ClientError as error:
        raise CommandError(ExitCode.USAGE, str(command_error(error))) from None
    except (LookupError, TypeError) as error:  # a traceback would exit with 1, which means "different"
        raise CommandError(
            ExitCode.USAGE, f"the server's response is not as expected ({error!r}); check --url"
        ) from None


def _compare_files(before: Path, after: Path) -> list[Difference]:
    if before == after == Path("-"):
        raise click.UsageError("Only one of the two configurations can come from stdin.")
    time_zone = load_settings({}, is_node=False).job_default_time_zone
    return list(compare_declarations(*(all_declarations(load_argument(each), time_zone) for each in (before, after))))


def _lines(differences: list[Difference], not_compared: list[str]) -> Iterator[str]:
    for each in differences:
        name = f"{each.job}/{each.name}" if each.kind == "Schedule" else each.name
        yield f"{each.kind.lower()} {name}: {each.action}"
        for field in each.fields:
            values = {"Added": [field.after], "Removed": [field.before]}.get(each.action, [field.before, field.after])
            yield f"  {field.field}: {' -> '.join(map(_value_text, values))}"
        yield from (f"  note: {text}" for text in each.consequences)
    if not differences:
        yield "no differences"
    yield from (f"not compared: {text}" for text in not_compared)


def _value_text(value: object) -> str:
    return HIDDEN if value == HIDDEN else compared_value(value)
