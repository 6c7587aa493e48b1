"""The last line on stderr, which says what a complete result covers. It is for people, and must not disturb scripts.

With `> runs.csv 2>&1`, it would become a row of the file. With `> runs.csv` in a crontab, cron would mail it every
night, which `--quiet` prevents.
"""

from __future__ import annotations

import os
from typing import Final

import click

from slimjobs.deploy.streams import STDERR, print_stderr, printable

_STDOUT: Final = 1

quiet_option: Final = click.option("--quiet", is_flag=True, help="Omit the summary on stderr. Warnings stay.")


def print_summary(text: str, *, quiet: bool) -> None:
    """Print the summary, unless it would end up in the same file or pipe as the result."""
    if not (quiet or are_streams_merged()):
        print_stderr(printable(f"slimjobs: {text}"))


def are_streams_merged() -> bool:
    """Whether stdout and stderr are the same file or pipe."""
    return os.path.sameopenfile(_STDOUT, STDERR) and not os.isatty(STDERR)
