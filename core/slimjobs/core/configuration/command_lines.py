"""Advice for a command line that was written as one string: the array that does what a shell would do with it."""

from __future__ import annotations

import json
import re
import shlex
from typing import Final

from slimjobs.core.configuration.shell.pipefail import needs_pipefail
from slimjobs.core.visible_text import visible

MAX_CHARACTERS: Final = 200

_QUOTED_LITERAL: Final = re.compile(r"""'[^']*'|"[^"$`\\]*\"""")
_PLAIN: Final = re.compile(r"[\w@%+=:,./ -]*")
_NEEDS_SHELL: Final = re.compile(r" *(\w+=|([.:]|cd|command|eval|exec|exit|export|set|trap|ulimit|umask|wait)( |$))")
# An example would mislead for these: Kubernetes turns $$ into $, error messages mask URLs and secrets, and a leading
# `["` means that the user has put a JSON array in quotes.
_NO_EXAMPLE: Final = re.compile(r"""\$\$|https?://|whsec_|^\s*\[\s*["']|^\s*$""")


def expected_array(line: str, *, is_command: bool, has_args: bool, has_image: bool) -> str:
    """The "expected ..." part of the error. It shows the equivalent array, if one means the same as `line`.

    `has_args`: the job also has `Args`, which `sh -c` would not pass on.
    """
    general = "an array with one string per argument"
    if len(line) > MAX_CHARACTERS or _NO_EXAMPLE.search(line) or visible(line) != line:
        return general
    try:
        words = shlex.split(line)
    except ValueError:  # an unclosed quotation
        return general
    remark = ""
    if not _PLAIN.fullmatch(_QUOTED_LITERAL.sub("", line)) or (is_command and _NEEDS_SHELL.match(line)):
        if not is_command or has_args:
            return f"{general} (no shell interprets them)"
        words = ["sh", "-c", line]
        if needs_pipefail("sh", line):
            words = ["bash", "-o", "pipefail", "-c", line]
            remark = " (the image needs bash for that)" if has_image else ""
    return f"an array such as {json.dumps(words, ensure_ascii=False)}{remark}"
