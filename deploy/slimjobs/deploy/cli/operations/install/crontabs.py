"""Finds the lines of crontabs that would still run a scheduled job's command."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.configuration.names import DEFAULT
from slimjobs.deploy.cli.operations.install.accounts import find_account
from slimjobs.deploy.cli.operations.install.layout import Layout
from slimjobs.deploy.cli.operations.install.steps import call
from slimjobs.deploy.cli.sources.adapted_lines import without_adaptations
from slimjobs.deploy.streams import print_stderr, printable
from slimjobs.eventlog import paths
from slimjobs.projections.runs.effective import effective

_TIMES: Final = r"\s*(?:@\w+|[0-9*]\S*(?:\s+\S+){4})\s+"
_ANACRON_LINE: Final = r"\s*(?:@\w+|[0-9]+)\s+[0-9]+\s+\S+\s+(?P<command>.*)"
"""A period, a delay, a name and a command, which runs as root."""
_COMMAND: Final = r"(?P<command>(?:\\.|[^\\%])*)"
"""The command of a line. It ends at an unescaped `%`, where the command's input begins."""
_BEFORE_COMMENT: Final = r"""(?:\\.|'[^']*'|"(?:\\.|[^"\\])*"|[^'"\\])*?(?=\s#)"""
_SILENCER: Final = r"""(?:(?<!\S)[12]|&)?>[>&|]?\s*(?:["']?/dev/null["']?|(?<=&)\s*[12])"""
_DISCARDED_OUTPUT: Final = rf"(?:{_SILENCER}\s*)*(?:(?<!\\);)?\s*$"
"""Redirections to /dev/null at the end of a command.

They are ignored when commands are compared, since `import crontab` removes them.
"""
_READ_BY_EVERY_CRON: Final = r"[\w-]+"
_IGNORED_BY_CRONIE: Final = r"[.#].*|.*(?:~|\.rpmsave|\.rpmorig|\.rpmnew)"
"""Names in /etc/cron.d. Debian's cron ignores `dump.cron` and `dump.disabled`, but cronie runs both."""


def crontab_problems(configuration: Configuration, jobs_user: str, layout: Layout) -> Iterator[str]:
    """A problem for each such line of the jobs' user or the caller, in their own crontabs and in the system's."""
    users = _own_users(jobs_user)
    for user in users:
        for line, job in duplicates(configuration, _crontab_of(user)):
            yield f"{job} would run twice: line {line} of the crontab of {user} has its command; {_edit_advice(user)}"
    for file, line, user, job in _system_duplicates(configuration, layout):
        if user in users and re.fullmatch(_READ_BY_EVERY_CRON, file.name):
            yield f"{job} would run twice: line {line} of {file} has its command; comment it out"


def crontab_warnings(configuration: Configuration, jobs_user: str, layout: Layout) -> Iterator[str]:
    """A warning for each other such line. Its file may be ignored, or its command may do other work for its user."""
    users = _own_users(jobs_user)
    for file in (each for folder in layout.user_crontabs for each in sorted(folder.glob("*"))):
        if (user := file.name) not in users and find_account(user):
            for line, job in duplicates(configuration, _text(file)):
                yield f"{job} may run twice: line {line} of {file} has its command; {_edit_advice(user)}"
    for file, line, user, job in _system_duplicates(configuration, layout):
        found = f"{job} may run twice: line {line} of {file} has its command"
        if not re.fullmatch(_READ_BY_EVERY_CRON, file.name):
            yield f"{found}, and some versions of cron read that file; comment it out"
        elif user not in users:
            yield f"{found}, for the user {user}; comment it out"


def duplicates(configuration: Configuration, crontab: str) -> Iterator[tuple[int, str]]:
    """The number of each line in a user's crontab that runs the command of a scheduled job, and that job."""
    return ((number, job) for number, _, job in _matches(configuration, crontab, _TIMES + _COMMAND))


def _system_duplicates(configuration: Configuration, layout: Layout) -> Iterator[tuple[Path, int, str, str]]:
    """The file, the number, the user and the job of each such line in the system's crontabs and anacrontab."""
    for file in (layout.system_crontab, *sorted(layout.system_crontabs.glob("*"))):
        if not re.fullmatch(_IGNORED_BY_CRONIE, file.name):
            for number, entry, job in _matches(configuration, _text(file), rf"{_TIMES}(?P<user>\S+)\s+{_COMMAND}"):
                yield file, number, entry["user"], job
    for number, _, job in _matches(configuration, _text(layout.anacrontab), _ANACRON_LINE):
        yield layout.anacrontab, number, "root", job


def _matches(configuration: Configuration, crontab: str, pattern: str) -> Iterator[tuple[int, re.Match[str], str]]:
    jobs = {form: job for job, command in _scheduled_commands(configuration) for form in _forms_of_job(command)}
    for number, line in enumerate(crontab.split("\n"), 1):
        if entry := re.match(pattern, line):
            script = re.sub(r"\\([\\%])", r"\1", entry["command"])
            if job := jobs.get(_words(script)):
                yield number, entry, job


def _own_users(jobs_user: str) -> list[str]:
    """The caller of sudo counts too. If they forgot --user, the lines are still in their own crontab."""
    return [each for each in dict.fromkeys((jobs_user, os.environ.get("SUDO_USER"))) if each and find_account(each)]


def _edit_advice(user: str) -> str:
    return f"comment it out with `sudo crontab -u {user} -e`"


def _text(file: Path) -> str:
    return file.read_text(errors="replace") if paths.is_file(file) else ""


def _scheduled_commands(configuration: Configuration) -> Iterator[tuple[str, Sequence[str]]]:
    definitions = configuration.definitions
    for job, schedules in configuration.schedules.items():
        for schedule in schedules:
            definition = effective(definitions.get(job, definitions[DEFAULT]), schedule.overrides)
            for name, each in ((job, definition), *((item, definitions[item]) for item in definition.group_of)):
                yield name, (*each.command, *each.args)


def _forms_of_job(command: Sequence[str]) -> Iterator[tuple[str, ...]]:
    """The words of the command, and of each that it wraps with `runuser -u USER --` or a final `-c SCRIPT`."""
    while command:
        yield tuple(command)
        if "--" in command and any(each.endswith("runuser") for each in command[: command.index("--")]):
            command = command[command.index("--") + 1 :]
        elif len(command) > 2 and re.fullmatch(r"-[a-z]*c", command[-2]):
            command = _words(command[-1])
        else:
            return


def _words(script: str) -> tuple[str, ...]:
    if uncommented := re.match(_BEFORE_COMMENT, script):
        script = uncommented[0]
    script = re.sub(_DISCARDED_OUTPUT, "", without_adaptations(script))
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
