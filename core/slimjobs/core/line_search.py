"""Finds the lines of an output that contain a text, however the output is cut into chunks.

A line is searched as a reader sees it, without colours and control characters. So `order 4711` matches even if the
number was printed in bold. A carriage return also ends a line, which makes each state of a progress bar a line.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from typing import Final

from slimjobs.core.terminal_text import without_codes

MAX_SHOWN_BYTES: Final = 4096
"""Of a longer line, only this much around its first match is returned."""

_MAX_HELD_BYTES: Final = 64 * 1024
_OVERLAP_BYTES: Final = 16 * 1024
"""A longer line is searched in pieces that overlap by this much. The longest text has 1,000 characters."""

_LINE_END: Final = re.compile(rb"[\n\r]")
_UNFINISHED_CODE: Final = re.compile(rb"\x1b(?:\[[0-?]{0,200}[ -/]{0,8}|\()?\Z")


def through_line_end(chunk: bytes) -> int | None:
    """The length of the chunk's first line with its end. None if no line ends in it."""
    found = _LINE_END.search(chunk)
    return None if found is None else found.end()


def _casefold(text: bytes) -> bytes:
    return text.decode(errors="surrogateescape").casefold().encode(errors="surrogateescape")


class LineSearch:
    """The search of one output. With `skips_line`, the output begins within a line that was searched before."""

    def __init__(self, text: str, *, ignore_case: bool, skips_line: bool = False) -> None:
        self._ignore_case = ignore_case
        self._wanted = self._folded(text.encode())
        self._held = b""
        self._skips_line = skips_line

    def feed(self, chunk: bytes) -> list[str]:
        """The matching lines that end in this chunk. A very long line may come before its end."""
        if self._skips_line:
            skipped = through_line_end(chunk)
            if skipped is None:
                return []
            chunk = chunk[skipped:]
            self._skips_line = False
        end = max(chunk.rfind(b"\n"), chunk.rfind(b"\r")) + 1
        found = []
        if end:
            found = self._matches(self._held + chunk[:end])
            self._held = b""
        self._held += chunk[end:]
        if len(self._held) > _MAX_HELD_BYTES:
            found += self._search_piece()
        return found

    def end_line(self) -> list[str]:
        """End the present line, at a gap or at the end of the output."""
        return self.feed(b"\n")

    def _search_piece(self) -> list[str]:
        code = _UNFINISHED_CODE.search(self._held)
        end = len(self._held) if code is None else code.start()
        piece = without_codes(self._held[:end])
        if self._wanted not in self._folded(piece):
            self._held = piece[-_OVERLAP_BYTES:] + self._held[end:]
            return []
        self._held = b""
        self._skips_line = True
        return [self._shown(piece).removesuffix("…") + "…"]

    def _matches(self, lines: bytes) -> list[str]:
        plain = without_codes(lines)
        folded = self._folded(plain)
        if self._wanted not in folded:
            return []
        pairs = zip(plain.splitlines(), folded.splitlines(), strict=True)
        return [self._shown(line) for line, searched in pairs if self._wanted in searched]

    def _folded(self, text: bytes) -> bytes:
        if not self._ignore_case:
            return text
        lowered = text.lower()
        if lowered.isascii():
            return lowered
        # Unicode's folding is far slower, and most lines of a log do not need it.
        return b"".join([line if line.isascii() else _casefold(line) for line in lowered.splitlines(keepends=True)])

    def _shown(self, line: bytes) -> str:
        if len(line) <= MAX_SHOWN_BYTES:
            return line.decode(errors="replace")
        # Folding changes lengths, so the match's position in the folded line is not that in the line.
        match_end = bisect_left(range(len(line)), True, key=lambda end: self._wanted in self._folded(line[:end]))
        start = max(0, min(match_end - MAX_SHOWN_BYTES // 2, len(line) - MAX_SHOWN_BYTES))
        end = start + MAX_SHOWN_BYTES
        text = line[start:end].decode(errors="replace")
        if start:
            text = "…" + text.lstrip("\ufffd")
        if end < len(line):
            text = text.rstrip("\ufffd") + "…"
        return text
