"""Turns what a job printed for a terminal into plain text, for notifications and the command line.

The runner's `Masker` finds secrets across the codes that are removed here. Removing anything else from within a line,
or drawing one state of a line over another, could join the parts of a secret that it has not found.
"""

from __future__ import annotations

import re
from typing import Final

_ESCAPE_SEQUENCES: Final = r"\x1b\[[0-?]*[ -/]*[@-~]|\x1b\(B"
_TITLE_OR_LINK: Final = r"\x1b\][^\x07\x1b\n]*(?:\x1b\\)?"
"""The `Masker` does not look across these codes (OSC), so a blank takes the place of each."""
_CONTROL_CHARACTERS: Final = r"[\0-\x08\x0e-\x1f\x7f]"
_CONTROL_BYTES: Final = bytes([*range(9), *range(14, 32), 127])
_CONTINUATION_BYTES: Final = bytes(range(0x80, 0xC0))


def end_of_output(output: bytes, max_bytes: int) -> bytes:
    """At most the last `max_bytes` of an output, without the rest of a UTF-8 character that the limit cuts."""
    if len(output) <= max_bytes:
        return output
    end = output[-max_bytes:]
    return end[:3].lstrip(_CONTINUATION_BYTES) + end[3:]


def visible_line(line: str) -> str:
    """Remove the colours from a line, and keep only the last state of a progress bar. Other control characters stay."""
    states = re.sub(_ESCAPE_SEQUENCES, "", line).split("\r")
    return next((state for state in reversed(states) if state.strip()), "")


def without_codes(output: bytes) -> bytes:
    """Remove colours and control characters. Line ends and all states of a progress bar stay."""
    if b"\x1b" in output:
        output = re.sub(_ESCAPE_SEQUENCES.encode(), b"", output)
    return output.translate(None, _CONTROL_BYTES)


def plain_text(output: str) -> str:
    """The visible lines, without control characters."""
    # One pass, as in the runner. A second one would also remove the sequences that the first has put together.
    codes = f"({_TITLE_OR_LINK})|{_ESCAPE_SEQUENCES}|{_CONTROL_CHARACTERS}"
    text = re.sub(codes, lambda code: " " if code[1] else "", output)
    return "\n".join(map(visible_line, text.split("\n")))
