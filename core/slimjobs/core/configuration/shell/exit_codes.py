"""Finds commands whose exit code misleads. Cron ignores the code, but it decides whether a run has failed.

A pipe hides the failure of all its programs but the last. A false condition reports a failure where there is none.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from slimjobs.core.configuration.shell.script import Command, Script, base_name

_GREP: Final = r"(bz|xz|z)?[ef]?grep"
_CONDITIONS: Final = re.compile(
    rf"\[\[?|test|mountpoint|which|on_ac_power|{_GREP}|rg|pgrep|pkill|killall|pidof|lsof|fuser|diff|cmp"
)
"""Programs that answer a question with their exit code, so that 1 is no failure."""

_STOPS_EARLY: Final = re.compile(r"(head|yes)( |$)|sed .*[ ;0-9/{]q([ ;}]|$)|[gm]?awk .*\bexit\b|dd .*\bcount=")
"""Programs that close a pipe before its end, or write until it is closed. The writer then dies of SIGPIPE."""

_LISTS_FILES: Final = frozenset({"ls", "find", "du"})
"""Programs that fail if a file is missing or unreadable. A line that discards their errors expects that."""

_BEFORE_PROGRAM: Final = re.compile(
    r"[!{]|if|elif|then|else|while|until|do|exec|command|env|sudo|nice|ionice|time|timeout|stdbuf|xargs|busybox"
    r"|-.*|\w+=.*|[0-9.]+[smhd]?"
)


def hides_failures(script: Script) -> bool:
    """Whether a line has a pipe, and does not set `pipefail` for it."""
    return any(each.has_pipe for each in script.with_inner_scripts()) and not any(
        "pipefail" in command.words for each in script.with_inner_scripts() for command in each.commands
    )


def has_inner_pipe(script: Script) -> bool:
    """Whether a pipe is in a substitution or in another shell's script, where the line's `pipefail` does not help."""
    return any(each.has_pipe for each in script.with_inner_scripts() if each is not script)


def pipefail_obstacle(script: Script) -> str | None:
    """A program because of which `pipefail` could fail a healthy run, or change what it does."""
    for each in script.with_substitutions():
        for command in _in_pipes(each):
            name, *arguments = program_words(command)
            is_quiet = any((one.operator, one.target) == ("2>", "/dev/null") for one in command.redirections)
            if _CONDITIONS.fullmatch(name) or _STOPS_EARLY.match(" ".join((name, *arguments))):
                return name
            if is_quiet and name in _LISTS_FILES:
                return name
            if command.is_piped and "timeout" in map(base_name, command.words):  # the usual end of `tail -f`
                return "timeout"
            for argument in arguments:  # as in `docker exec app grep ...`
                if re.fullmatch(f"{_GREP}|head", argument):
                    return argument
    return None


def final_condition(script: Script) -> str | None:
    """The name of a test that makes the whole line fail when it is false, such as `[` in `[ -s file ] && ./load`."""
    substitutions = {id(each) for outer in script.with_inner_scripts() for each in outer.substitutions}
    scripts = (each for each in script.with_inner_scripts() if id(each) not in substitutions)
    return next((name for each in scripts for name in _final_conditions(each)), None)


def _final_conditions(script: Script) -> Iterator[str]:
    """The tests whose exit code can become that of the script, from the last to the first.

    Something later, such as `|| true`, can replace a command's exit code. While that is so, `hidden` is the least depth
    of nesting at which it happens.
    """
    hidden: int | None = None
    has_successor = False
    for command in reversed(script.commands):
        if hidden is not None and command.depth < hidden:
            hidden = None
        replaces_code = command.operator in ("||", "&") or (command.operator == ";" and has_successor)
        if hidden is None and replaces_code:
            hidden = command.depth
        if hidden is None and not command.is_piped and (name := condition_name(command)):
            yield name
        has_successor = program_words(command)[0] not in ("", "}", "fi", "done") or command.operator == "("


def condition_name(command: Command) -> str | None:
    """The name of the test, if the command answers a question with its exit code."""
    if command.words[:2] == ["command", "-v"]:
        return "command -v"
    name, *arguments = program_words(command)
    return name if _CONDITIONS.fullmatch(name) or "is-active" in arguments else None


def _in_pipes(script: Script) -> Iterator[Command]:
    """The commands that may be part of a pipe.

    Those in groups and loops all count, since a whole group or loop may be one side of a pipe.
    """
    follows_pipe = False
    for command in script.commands if script.has_pipe else ():
        if follows_pipe or command.is_piped or command.depth or command.words[:1] == ["do"]:
            yield command
        follows_pipe = command.is_piped


def program_words(command: Command) -> list[str]:
    """The program's name and its arguments, without wrappers such as `nice`. The name is empty if there is none."""
    for index, word in enumerate(command.words):
        is_user = command.words[index - 1] == "-u" and index > 0
        if not (is_user or _BEFORE_PROGRAM.fullmatch(word) or _BEFORE_PROGRAM.fullmatch(base_name(word))):
            return [base_name(word), *command.words[index + 1 :]]
    return [""]
