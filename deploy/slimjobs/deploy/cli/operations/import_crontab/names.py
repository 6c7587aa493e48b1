"""Names a job after the program that its command runs. This is a guess, which never changes what is run."""

from __future__ import annotations

import itertools
import re
import shlex
from collections.abc import Container, Iterator
from contextlib import suppress
from pathlib import PurePosixPath
from typing import Final

from slimjobs.core.configuration.names import DEFAULT

_MAX_CHARACTERS: Final = 40  # leaves room for a number
_PREPARATION: Final = re.compile(r"cd|test|\[+|\.|source|export|set|sleep|umask|command|for")
_WRAPPER: Final = re.compile(
    r"[!{]|if|then|do|exec|env|nice|ionice|nohup|time|timeout|flock|chronic|sudo"
    r"|(ba|da|z)?sh|(python|php|perl|ruby|node)[0-9.]*"
)
_WRAPPER_ARGUMENT: Final = re.compile(r"-.*|\w+=.*|[0-9.]+[smhd]?")


def program_name(script: str) -> str:
    """A valid name, such as `backup` for `cd /srv && nice ./backup.sh`."""
    program = PurePosixPath(next(_programs(script), "")).stem
    return re.sub("[^a-z0-9_]+", "-", program.lower())[:_MAX_CHARACTERS].strip("-_") or "job"


def job_name(script: str, taken: Container[str]) -> str:
    """The name of the program, with a number if that is taken."""
    return free_name(program_name(script), taken)


def free_name(name: str, taken: Container[str]) -> str:
    """The first of `backup`, `backup-2` and so on that is not taken."""
    candidates = itertools.chain([name], (f"{name}-{number}" for number in itertools.count(2)))
    return next(each for each in candidates if each not in taken and each != DEFAULT)


def _programs(script: str) -> Iterator[str]:
    """The candidates, the best first."""
    words = _words(script)
    for is_operator, command in itertools.groupby(words, lambda word: not word.strip("();&|")):
        if not is_operator:
            yield from _program(command)
    yield from words[:1]


def _program(words: Iterator[str]) -> Iterator[str]:
    has_operand = False  # the lock file of flock, or the user of sudo
    wrapper = ""
    for word in words:
        name = word.rpartition("/")[2]
        if _WRAPPER_ARGUMENT.fullmatch(word):
            has_operand |= (wrapper, word) == ("sudo", "-u")
        elif has_operand:
            has_operand = False
        elif wrapper and " " in word:
            yield from _programs(word)
            return
        elif _WRAPPER.fullmatch(name):
            wrapper, has_operand = name, name == "flock"
        else:
            if not _PREPARATION.fullmatch(name):
                yield word
            return


def _words(script: str) -> list[str]:
    lexer = shlex.shlex(script, posix=True, punctuation_chars=True)
    lexer.whitespace_split = True
    words: list[str] = []
    with suppress(ValueError):  # keeps the words before an unclosed quote
        words.extend(lexer)
    return words
