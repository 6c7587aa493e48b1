"""Finds the error in the output of a program that has failed.

Most programs say it in their last line. A crash ends with a stack instead, and has its message before that:

    Error: the table of orders is locked      <- the error
        at load (sync.js:1:24)

    Node.js v26.15.1

Only the form of a stack counts. The word "error" does not, since healthy programs print it too. If a few lines follow
a stack, they may come from a clean-up, or the program may have gone on and failed otherwise. So both are named.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import dropwhile
from typing import Final

from slimjobs.core.terminal_text import end_of_output, plain_text

MAX_LINES_AFTER_STACK: Final = 5
"""If more follow, the program has survived that exception. Indented lines do not count."""

MAX_STACK_LINES: Final = 8192
"""How far back a message is looked for when an output is kept. That search holds up the node."""

MAX_MESSAGE_LINES: Final = 40
MAX_SUMMARY_CHARACTERS: Final = 300

_PYTHON_FRAME: Final = re.compile(r'(?P<margin>(?: +\| )?)  File ".*", line \d+(?:, in \S+)?$')
_GO_LOCATION: Final = re.compile(r"\t\S+\.(?:go|s):\d+(?:\s|$)")

_FRAME: Final = re.compile(
    rf"""
      \s+at\ .*[^\d\s]:(?:line\ )?\d+(?::\d+)?(?:\)|\ \{{|$)                # Java, Node.js, Rust, .NET
    | \s+at\ .*\((?:Native\ Method|Unknown\ Source|<anonymous>|index\ \d+)\)
    | \s*\d+:\ +0x[0-9a-f]+\s | \ \ Binary\ file\ "                         # native code
    | \s+from\ \S+:\d+:in\s | \t.*\ called\ at\ \S+\ line\ \d+$             # Ruby, Perl
    | Node\.js\ v\d[\d.]*$ | note:\ .*RUST_BACKTRACE | [Ss]tack\ backtrace:$
    | {_GO_LOCATION.pattern}
    """,
    re.VERBOSE,
)

_GAP: Final = re.compile(r"\[\.\.\.\s\d+\sbytes\sleft\sout")
_WITHIN_STACK: Final = re.compile(
    rf"""
      \s | [}}\]]$ | {_GAP.pattern}
    | goroutine\ \d+\ .*:$ | runtime\ stack:$ | \.\.\.\d+\ frames\ elided | \w+\ +0x[0-9a-f]+$    # Go, with registers
    | Extension\ modules:\s                                                                    # Python
    """,
    re.VERBOSE,
)

_NO_MESSAGE: Final = re.compile(
    r"""
      \s*$
    | \++\ \S                                # the shell's `set -x`
    | \s+\+-+$                               # the end of Python's exception group
    | exit\ status\ \d+$                     # `go run`
    | \(Use\ `node\ --trace | Try\ .*\ for\ more\ information\.$
    """,
    re.VERBOSE,
)

_EXCEPTION: Final = re.compile(
    r"""
      \[?[\w.$]*(?:Error|Exception|Rejection)(?:\ \[\w+\])?(?::|$)
    | Exception\ in\ thread\s | (?:panic|fatal\ error|FATAL\ ERROR|Fatal\ Python\ error|SIG[A-Z]+):\s
    """,
    re.VERBOSE,
)
_RUST_PANIC: Final = re.compile(r"thread '[^']*'(?: \(\d+\))? panicked at .*:$")
_CAUSE: Final = re.compile(r"Caused by: | +\[cause\]: ")
_SOURCE_MARK: Final = re.compile(r"\s*\^+$")
"""Node.js quotes the source before the message."""


def find_error(lines: Sequence[str]) -> list[int]:
    """The positions of the lines that say what went wrong, in order. `lines` are plain text."""
    return _find_crash(lines) or _with_message(lines, 0)[-1:]


def error_summary(output: bytes) -> str:
    """The error as one line. Empty if the output has none."""
    lines = _plain_lines(output)
    parts = [" ".join(lines[each].split()).removeprefix("| ") for each in find_error(lines)]
    share = MAX_SUMMARY_CHARACTERS // max(len(parts), 1)
    if sum(map(len, parts)) > MAX_SUMMARY_CHARACTERS:
        parts = [each if len(each) <= share else f"{each[:share]}…" for each in parts]
    return " [...] ".join(parts)


def error_excerpt(output: bytes, count: int, max_characters: int) -> str:
    """At most `count` lines. They are the last ones if those have the error, and otherwise begin with it."""
    lines = _plain_lines(output)
    end = "\n".join(lines)[-max_characters:].split("\n")[-count:]
    found = find_error(lines)[:count]
    is_plain_end = found == [len(lines) - 1] and not _find_crash(lines)
    if is_plain_end or all(lines[each] in end for each in found):
        return "\n".join(end)
    share = max_characters // len(found) - 1
    chosen = {each: lines[each][:share] for each in found}
    room = max_characters - sum(len(line) + 1 for line in chosen.values())
    for position in range(found[0], len(lines)):
        if position in chosen:
            continue
        room -= len(lines[position]) + 1
        if len(chosen) == count or room < 0:
            break
        chosen[position] = lines[position]
    return "\n".join(chosen[each] for each in sorted(chosen))


def lacks_message(end: bytes) -> bool:
    """Whether the end of an output has only the rest of a long stack. Its first line may be cut."""
    lines = _plain_lines(end)[1:]
    frame = _last_frame(lines)
    return frame is not None and not _PYTHON_FRAME.match(lines[frame]) and not _before_stack(lines, frame)


def end_with_message(output: bytes, max_bytes: int) -> bytes:
    """At most `max_bytes` from the end of an output. If a long stack fills them, its message replaces a part of it."""
    end = end_of_output(output, max_bytes)
    if end == output or not lacks_message(end):
        return end
    lines = output.split(b"\n")[-MAX_STACK_LINES:]
    found = _find_crash(_plain_lines(b"\n".join(lines)))
    if not found:
        return end
    start = max(0, found[0] - 1)  # Rust names the panic in the line before its message
    head = b"\n".join(lines[start:])[: max_bytes // 4]
    head = head.rpartition(b"\n")[0] if head.count(b"\n") > 1 else head.decode(errors="ignore").encode()
    rest = end_of_output(output, max_bytes // 2).partition(b"\n")[2]
    left_out = len(b"\n".join(lines[start:])) - len(head) - 1 - len(rest)
    kept = b"%b\n[... %d bytes left out ...]\n%b" % (head, left_out, rest)
    return kept if left_out > 0 and len(kept) <= max_bytes else end


def _plain_lines(output: bytes) -> list[str]:
    return plain_text(output.decode(errors="replace")).rstrip().split("\n")


def _with_message(lines: Sequence[str], start: int) -> list[int]:
    return [each for each in range(start, len(lines)) if not _NO_MESSAGE.match(lines[each])]


def _last_frame(lines: Sequence[str]) -> int | None:
    backwards = reversed(range(len(lines)))
    return next((each for each in backwards if _FRAME.match(lines[each]) or _PYTHON_FRAME.match(lines[each])), None)


def _find_crash(lines: Sequence[str]) -> list[int]:
    """The message of the stack at the end, and the last of any lines that follow. Empty without such a stack."""
    frame = _last_frame(lines)
    if frame is None:
        return []
    python = _PYTHON_FRAME.match(lines[frame])
    margin = python["margin"] if python else ""
    after_frame = _with_message(lines, frame + 1)
    following = list(dropwhile(lambda each: _WITHIN_STACK.match(lines[each].removeprefix(margin)), after_frame))
    if python and following:
        message, following = following[:1], following[1:]
    else:
        message = _before_stack(lines, frame)
    unindented = sum(not lines[each][0].isspace() for each in following)
    return message + following[-1:] if unindented <= MAX_LINES_AFTER_STACK else []


def _before_stack(lines: Sequence[str], frame: int) -> list[int]:
    """The line that names the exception of this frame, and that of its deepest cause."""
    cause: list[int] = []
    message: list[int] = []
    for position in reversed(range(frame)):
        line = lines[position]
        if _EXCEPTION.match(line):
            return [position, *cause]
        if _RUST_PANIC.match(line):
            return [position + 1]
        is_frame = _FRAME.match(line) or _GO_LOCATION.match(lines[position + 1]) or _GAP.match(lines[position + 1])
        if _CAUSE.match(line):
            cause = cause or [position]
            message.clear()
        elif _SOURCE_MARK.match(line) or (message and is_frame) or len(message) > MAX_MESSAGE_LINES:
            break
        elif not (is_frame or _WITHIN_STACK.match(line) or _NO_MESSAGE.match(line)):
            message.append(position)
    return message[:1] + cause
