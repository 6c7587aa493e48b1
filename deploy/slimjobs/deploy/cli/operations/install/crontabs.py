"""Finds the lines of crontabs that would still run a scheduled job's command."""

from __future__ import annotations

import re
import shlex
from collections.abc import Collection, Iterator, Sequence
from typing import Final

from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.configuration.names import DEFAULT
from slimjobs.deploy.cli.operations.install.layout import Layout
from slimjobs.deploy.cli.operations.install.steps import call
from slimjobs.deploy.streams import print_stderr, printable
from slimjobs.projections.runs.effective import effective

_TIMES: Final = r"\s*(?:@\w+|[0-9*]\S*(?:\s+\S+){4})\s+"
_COMMAND: Final = r"(?P<command>(?:\\.|[^\\%])*)"
"""The command of a line. It ends at an unescaped `%`, where the command's input begins."""
_BEFORE_COMMENT: Final = r"""(?:\\.|'[^']*'|"(?:\\.|[^"\\])*"|[^'"\\])*?(?=\s#)"""
_SILENCER: Final = r"""(?:(?<!\S)[12]|&)?>[>&|]?\s*(?:["']?/dev/null["']?|(?<=&)\s*[12])"""
_DISCARDED_OUTPUT: Final = rf"(?:{_SILENCER}\s*)*(?:(?<!\\);)?\s*$"
"""Redirections to /dev/null at the end of a command.

They are ignored when commands are compared, since `import crontab --adapt` removes them.
"""


def crontab_problems(configuration: Configuration, users: Collection[str], layout: Layout) -> Iterator[str]:
    """A problem for each such line of these users, in their own crontabs and in the system's."""
    for user in users:
        advice = f"comment it out with `sudo crontab -u {user} -e`"
        for line, job in duplicates(configuration, _crontab_of(user)):
            yield f"{job} would run twice: line {line} of the crontab of {user} has its command; {advice}"
        # cron ignores the files whose names have other characters, such as `backup.disabled`.
        files = (each for each in sorted(layout.system_crontabs.glob("*")) if re.fullmatch(r"[\w-]+", each.name))
        for file in (each for each in (layout.system_crontab, *files) if each.is_file()):
            for line, job in duplicates(configuration, file.read_text(errors="replace"), user):
                yield f"{job} would run twice: line {line} of {file} has its command; comment it out"


def duplicates(configuration: Configuration, crontab: str, user: str | None = None) -> Iterator[tuple[int, str]]:
    """The number of each line that runs the command of a scheduled job, and that job.

    Give `user` for a system crontab, whose lines name a user. Only that user's lines count then.
    """
    jobs = {form: job for job, command in _scheduled_commands(configuration) for form in _forms_of_job(command)}
    pattern = _TIMES + ("" if user is None else rf"{re.escape(user)}\s+") + _COMMAND
    for number, line in enumerate(crontab.split("\n"), 1):
        if entry := re.match(pattern, line):
            script = re.sub(r"\\([\\%])", r"\1", entry["command"])
            if job := jobs.get(_words(script)):
                yield number, job


def _scheduled_commands(configuration: Configuration) -> Iterator[tuple[str, Sequence[str]]]:
    definitions = configuration.definitions
    for job, schedules in configuration.schedules.items():
        for schedule in schedules:
            definition = effective(definitions.get(job, definitions[DEFAULT]), schedule.overrides)
            for name, each in ((job, definition), *((item, definitions[item]) for item in definition.group_of)):
                yield name, (*each.command, *each.args)


def _forms_of_job(command: Sequence[str]) -> Iterator[tuple[str, ...]]:
    """The words of the command, and those of the script if it ends with `-c SCRIPT`."""
    if command:
        yield tuple(command)
    if len(command) > 2 and re.fullmatch(r"-[a-z]*c", command[-2]):
        yield _words(command[-1])


def _words(script: str) -> tuple[str, ...]:
    if uncommented := re.match(_BEFORE_COMMENT, script):
        script = uncommented[0]
    script = re.sub(_DISCARDED_OUTPUT, "", script)
    try:
        return tuple(shlex.split(script))
    except ValueError:  # an unmatched quote
        return tuple(script.split())


def _crontab_of(user: str) -> str:
    try:
        done = call("crontab", "-l", "-u", user)
    except FileNotFoundError:
        return ""
    if done.returncode and "no crontab" not in done.stderr:
        print_stderr(f"slimjobs: the crontab of {user} was not checked: {printable(done.stderr.strip())}")
    return done.stdout
