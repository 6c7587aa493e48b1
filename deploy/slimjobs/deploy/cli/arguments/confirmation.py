"""The question that a command asks before it acts on many runs."""

from __future__ import annotations

import sys

import click

from slimjobs.deploy.exits import CommandError, ExitCode


def needs_yes(effect: str) -> CommandError:
    """The error for a command that needs a confirmation but has no terminal. `effect` says what it would do."""
    return CommandError(ExitCode.USAGE, f"{effect}; stdin is not a terminal, so confirm with --yes")


def confirm(question: str) -> None:
    """Ask on the terminal. Raises `CommandError` unless the answer is yes."""
    click.echo(f"{question} [y/N] ", nl=False, err=True)
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise CommandError(ExitCode.FAILED, "nothing was changed")


def counted(count: int, noun: str = "run") -> str:
    """Such as "1 run" or "2,000 runs"."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"
