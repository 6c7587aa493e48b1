"""`slimjobs import crontab`: reads the file, and prints the configuration and the notes."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Final

import click

from slimjobs.core.configuration.document.jobs import read_texts
from slimjobs.core.configuration.document.texts import ConfigurationText
from slimjobs.core.node.configuration.files import display_name
from slimjobs.core.text_files import TextFileError, read_text_argument
from slimjobs.deploy.cli.arguments.options import FileName
from slimjobs.deploy.cli.operations.import_crontab.conversion import Conversion
from slimjobs.deploy.cli.operations.import_crontab.differences import EXACT_COPY_NOTE, general_notes
from slimjobs.deploy.cli.operations.import_crontab.machine import cron_defaults
from slimjobs.deploy.cli.operations.import_crontab.yaml_text import yaml_lines
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr, printable

_MAX_BYTES: Final = 1 << 20


@click.group("import")
def import_group() -> None:
    """Convert a crontab into a jobs configuration."""


@import_group.command("crontab")
@click.argument("file", default="-", type=FileName(path_type=Path, allow_dash=True))
@click.option("--system", is_flag=True, help="Read the user column of /etc/crontab and the files in /etc/cron.d.")
@click.option(
    "--adapt/--no-adapt",
    default=True,
    help="By default, the jobs are changed so that failures show and runs do not pile up, and a comment marks each "
    "change. --no-adapt copies each line exactly.",
)
def import_crontab(file: Path, system: bool, adapt: bool) -> None:
    """Print a crontab as a jobs configuration.

    Without a FILE, it reads stdin. Run it as the crontab's owner, on the crontab's machine:

    \b
    crontab -l | slimjobs import crontab > jobs.yaml

    Nothing is executed. Differences from cron are listed on stderr. A line that cannot be imported is printed as a
    comment with the reason, and the exit code is then 1.
    """
    defaults = cron_defaults()
    conversion = Conversion(_read(file), defaults, has_users=system, adapts=adapt)
    if not conversion.jobs and not conversion.rejected_lines:
        raise CommandError(ExitCode.USAGE, f"nothing to import: {display_name(file)} has no commands")
    text = "\n".join(yaml_lines(conversion)).encode()
    if problems := read_texts([ConfigurationText(text, may_be_yaml=True)]).problems:  # it may be too large
        raise CommandError(ExitCode.USAGE, f"the configuration would not be valid: {problems[0].text}")
    click.echo(text)
    for note in general_notes(defaults) if conversion.jobs else ():
        print_stderr(printable(f"note: {note}"))
    if conversion.jobs and not adapt:
        print_stderr(f"note: {EXACT_COPY_NOTE}")
    for line, note in conversion.notes:
        print_stderr(printable(f"line {line}: {note}"))
    if count := conversion.rejected_lines:
        lines = "1 line was" if count == 1 else f"{count} lines were"
        raise CommandError(ExitCode.FAILED, f"{lines} not imported; see the comments in the configuration")


def _read(file: Path) -> str:
    if file == Path("-") and sys.stdin and sys.stdin.isatty():
        print_stderr("slimjobs: reading a crontab from the terminal; end it with Ctrl-D")
    try:
        return read_text_argument(file, _MAX_BYTES).decode(errors="surrogateescape")
    except TextFileError as error:
        raise CommandError(ExitCode.USAGE, f"{display_name(file)} cannot be read: {error}") from None
