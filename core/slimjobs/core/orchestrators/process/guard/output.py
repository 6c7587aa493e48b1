"""Writes an attempt's output: masked, with its times, and cut to head and tail."""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Iterable, Iterator, Sequence
lazy import re
lazy from array import array

OUTPUT_HEADER_BYTES = 32
"""An output file has four numbers of 8 bytes (head size, ring size, reserved, written), then the head and the ring.

The first `head size` bytes of the output stay; the rest goes round in the ring. `written` counts all bytes ever
written, including overwritten ones. `reserved` is raised before a write, and `written` after it. A reader checks
`reserved` after a read, to learn which bytes were overwritten meanwhile.
"""

MARK_BYTES = 16
MARK_INTERVAL_MS = 50
"""A mark has a position in the output (8 bytes), the Unix ms at which it was written (7), and the flags so far (1).
A chunk gets a mark unless the last one has the same flags and is less than the interval old.
"""

HAS_LOSS = 1
LACKS_SPACE = 2
LOST_POWER = 4
"""The flags of a mark.

`HAS_LOSS`: output was lost. `LACKS_SPACE`: the limit was lowered for lack of disk space. `LOST_POWER`: a power failure
caused the loss, and not a container engine.
"""

_MIN_TIMES_BYTES = 64 * 1024

MASK = b"***"
_CONTROL_BYTES = bytes([*range(9), *range(14, 32), 127])
_TERMINAL_CODES = rb"\x1b\[[0-?]*[ -/]*(?:[@-~]|\Z)|\x1b\((?:B|\Z)|[\0-\x08\x0e-\x1f\x7f]"
"""Escape sequences and control characters, which terminals and notifications hide.

It also matches a sequence that is cut off at the end of a chunk.
"""

_MAX_CODE_BYTES = 64 * 1024  # within one secret; it limits how much output is held back
_MIN_MASKED_LINE_BYTES = 8  # a shorter line of a secret, such as a brace, is common in other text


class Masker:
    """Replaces secrets in a stream by `MASK`, however the stream is cut into chunks. Overlapping ones get one mask.

    The lines of a secret are also masked one by one, since programs indent, prefix or join them. So is a secret
    with terminal codes in it, as from `grep --color`: a reader who removes them would join it again.
    """

    def __init__(self, secrets: Iterable[bytes]) -> None:
        values = {secret.strip() for secret in secrets} - {b""}
        lines = {line.strip() for value in values for line in value.splitlines()}
        self._secrets = values | {line for line in lines if len(line) >= _MIN_MASKED_LINE_BYTES}
        self._held = b""
        self._masked_bytes = 0  # at the start of `_held`, which the last mask already stands for

    def feed(self, chunk: bytes, is_last: bool = False) -> bytes:
        """Mask a chunk, and return the text that is final. An end that may begin a secret waits for the next chunk."""
        if not self._secrets:
            return chunk
        text = self._held + chunk
        forms = (text,) if (plain := _without_codes(text)) == text else (text, plain)
        certain = len(text) if is_last else min(self._certain_bytes(text, form) for form in forms)
        masked, position = bytearray(), self._masked_bytes
        for start, end in sorted(match for form in forms for match in self._matches(text, form) if match[0] < certain):
            if start >= position:
                masked += text[position:start] + MASK
            position = max(position, end)
        self._held, self._masked_bytes = text[certain:], max(0, position - certain)
        return bytes(masked) + text[position:certain]

    def _certain_bytes(self, text: bytes, form: bytes) -> int:
        start = min(_unfinished_start(form, secret) for secret in self._secrets)
        if start == len(form):
            return len(text)
        return max(_positions(text, form)[start], len(text) - (len(form) - start) - _MAX_CODE_BYTES)

    def _matches(self, text: bytes, form: bytes) -> Iterator[tuple[int, int]]:
        """Find the secrets in `form`, and yield their ranges in `text`. See `_positions`."""
        positions: Sequence[int] = ()
        for secret in self._secrets:
            start = -1
            while (start := form.find(secret, start + 1)) >= 0:
                positions = positions or _positions(text, form)
                yield positions[start], positions[start + len(secret) - 1] + 1


def _without_codes(text: bytes) -> bytes:
    if b"\x1b" not in text:
        return text.translate(None, _CONTROL_BYTES)
    return re.sub(_TERMINAL_CODES, b"", text)


def _positions(text: bytes, form: bytes) -> Sequence[int]:
    """The position in the text of each byte of `form`, which is the text with or without its terminal codes."""
    if form is text:
        return range(len(text))
    positions, start = array("I"), 0
    for code in re.finditer(_TERMINAL_CODES, text):
        positions.extend(range(start, code.start()))
        start = code.end()
    positions.extend(range(start, len(text)))
    return positions


def _unfinished_start(text: bytes, secret: bytes) -> int:
    """The first position from which the rest of the text is an unfinished secret, or else the text's length."""
    start = max(-1, len(text) - len(secret))
    while (start := text.find(secret[0], start + 1)) >= 0:
        if secret.startswith(memoryview(text)[start:]):
            return start
    return len(text)


class TimedOutput:
    """An attempt's output with `secrets` masked, and the marks of its times in a second file, unless `times` is empty.

    The package `outputs` reads both.
    """

    def __init__(self, path: bytes, times: bytes, limit: int, secrets: Iterable[bytes] = (), flags: int = 0) -> None:
        self._masker = Masker(secrets)
        self._text = OutputRing(path, limit)
        self._times_path, self._times_limit = times, _whole_marks(max(limit, _MIN_TIMES_BYTES))
        self._times: OutputRing | None = None
        self._marked: tuple[int, int] | None = None
        self.has_new_output = False
        self.flags = flags

    def close(self) -> None:
        """Close the files. Further output is lost."""
        self._append(self._masker.feed(b"", is_last=True), None)
        self._text.close()
        if self._times is not None:
            self._times.close()

    @property
    def overflows(self) -> bool:
        return self._text.overflows

    def write(self, chunk: bytes, at_ms: int | None = None) -> None:
        """Append a chunk that was printed at this time, by default now."""
        self._append(self._masker.feed(chunk), at_ms)

    def add_flags(self, flags: int) -> None:
        """Record further flags, although nothing more is printed."""
        self.flags |= flags
        self._mark(time.time_ns() // 1_000_000)

    def _append(self, chunk: bytes, at_ms: int | None) -> None:
        if chunk:
            at_ms = time.time_ns() // 1_000_000 if at_ms is None else at_ms
            self._mark(at_ms)  # first, so that a reader finds a time for every byte
            self._text.write(chunk)
            if self._text.has_shrunk:
                self.flags |= LACKS_SPACE
                self._mark(at_ms)
            self.has_new_output = True

    def _mark(self, at_ms: int) -> None:
        if not self._times_path:
            return
        if self._marked and abs(at_ms - self._marked[0]) < MARK_INTERVAL_MS and self._marked[1] == self.flags:
            return
        self._times = self._times or OutputRing(self._times_path, self._times_limit)
        self._times.write(encode_mark(self._text.written, at_ms, self.flags))
        self._marked = at_ms, self.flags


def encode_mark(position: int, at_ms: int, flags: int) -> bytes:
    return position.to_bytes(8) + at_ms.to_bytes(7) + bytes([flags])


def _whole_marks(limit: int) -> int:
    """Round a limit down, so that both head and ring hold whole marks."""
    return limit - limit % (2 * MARK_BYTES)


class OutputRing:
    """A file that keeps the first and the last half of at most `limit` bytes. An existing one is continued.

    If the disk is full, the limit falls to the size that the file has. The job goes on, and readers see a gap.
    """

    def __init__(self, path: bytes, limit: int) -> None:
        self.written = 0
        self.has_shrunk = False
        self._head_bytes = limit // 2
        self._ring_bytes = limit - self._head_bytes
        self._fd = -1
        try:
            if not os.path.isdir(folder := os.path.dirname(path)):  # it was deleted
                os.makedirs(folder, 0o700, exist_ok=True)
            self._fd = os.open(path, os.O_RDWR | os.O_CREAT, 0o600)
            if len(header := os.pread(self._fd, OUTPUT_HEADER_BYTES, 0)) == OUTPUT_HEADER_BYTES:
                numbers = (int.from_bytes(header[at : at + 8]) for at in (0, 8, 24))
                self._head_bytes, self._ring_bytes, self.written = numbers
            else:
                self._write_header(0, self._head_bytes, self._ring_bytes, 0, 0)
        except OSError:
            self.close()

    def close(self) -> None:
        if self._fd >= 0:
            with contextlib.suppress(OSError):
                os.close(self._fd)
            self._fd = -1

    @property
    def overflows(self) -> bool:
        return self.written > self._head_bytes + self._ring_bytes

    def write(self, chunk: bytes) -> None:
        while self._fd >= 0:
            try:
                self._append(chunk)
                return
            except OSError:
                self._shrink()

    def _append(self, chunk: bytes) -> None:
        reserved = self.written + len(chunk)
        if reserved > self._head_bytes + self._ring_bytes:
            self._write_header(0, self._head_bytes, self._ring_bytes, reserved)
        if self._ring_bytes:
            self._write_chunk(chunk)
        self._write_header(16, reserved, reserved)
        self.written = reserved

    def _shrink(self) -> None:
        """Use less space after a failed write.

        The first failure caps the file at its present size. After the next, bytes are only counted and not stored. If
        even that fails, the file is closed.
        """
        size, self.has_shrunk = 0, True
        with contextlib.suppress(OSError):
            size = os.fstat(self._fd).st_size - OUTPUT_HEADER_BYTES
        # Until the ring has gone round, every byte is at its position, so head and ring can be divided anew.
        if max(self.written, 1) <= size < self._head_bytes + self._ring_bytes:
            self._head_bytes = _whole_marks(size) // 2
            self._ring_bytes = size - self._head_bytes
        elif self._ring_bytes:
            self._head_bytes, self._ring_bytes = min(self._head_bytes, self.written), 0
        else:
            self.close()

    def _write_header(self, offset: int, *numbers: int) -> None:
        os.pwrite(self._fd, b"".join(number.to_bytes(8, "big") for number in numbers), offset)

    def _write_chunk(self, chunk: bytes) -> None:
        position, rest = self.written, memoryview(chunk)
        while rest:
            if position < self._head_bytes:
                offset, space = position, self._head_bytes - position
            else:
                ring_offset = (position - self._head_bytes) % self._ring_bytes
                offset, space = self._head_bytes + ring_offset, self._ring_bytes - ring_offset
            count = os.pwrite(self._fd, rest[:space], OUTPUT_HEADER_BYTES + offset)
            position, rest = position + count, rest[count:]
