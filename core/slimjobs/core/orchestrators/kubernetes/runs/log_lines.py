"""Gives positions to a pod's log, which is requested with the kubelet's time before each line. Pure.

The kubelet rotates the log and serves only its newest file, so a count of bytes from the start would shift. A position
therefore has two parts: the latest timestamp so far, and the number of the job's bytes since the first line with that
timestamp.

If the kubelet fails after it has sent the status 200, it appends its error to the log, without a time or a line end.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import datetime
from functools import lru_cache
from typing import Final

from slimjobs.core.ports.output import ENGINE, OutputGap, OutputPart, OutputPosition, OutputSelection

_TIME: Final = re.compile(rb"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)\.(\d{9})(Z|[+-]\d\d:\d\d) ")
_START_OF_TIME: Final = re.compile(rb"\d[\dTZ:.+-]{0,34} ?")
_LINE: Final = re.compile(rb"[^\n]*\n|[^\n]+")
_ROTATED: Final = OutputGap(None, ENGINE)

_FAILURES: Final = (
    b"failed to create fsnotify watcher: ",
    b'failed to watch directory "',
    b'failed to read log file "',
)
"""Prefixes of the kubelet's errors that cut a log short.

One cause is a lack of inotify instances: each followed log takes one on its machine.
"""

_TRAILERS: Final = (*_FAILURES, b"rpc error: code = ")
"""Prefixes of all texts that the kubelet may append to a log.

`rpc error` follows the end of the file if the container was removed meanwhile (k8s.io/cri-client, `ReadLogs`).
"""

_MAX_TRAILER_BYTES: Final = 2048


class LogLines:
    """Turns the chunks of one response into `OutputPart`s. It skips the output before the selection's position."""

    def __init__(self, selection: OutputSelection) -> None:
        self._keeps_times = selection.timestamps
        self._resume_at = selection.position
        self._since_ns = self._offset = 0
        self._is_amid_line = False
        self._held = b""

    @property
    def failure(self) -> str:
        """The error with which the kubelet has cut the log short, if the chunks so far end with one."""
        return self._held.decode(errors="replace") if self._held.startswith(_FAILURES) else ""

    def feed(self, chunk: bytes) -> Iterator[OutputPart]:
        """The parts for a chunk. An empty one ends the response."""
        content, text, self._held = bytearray(), self._held + chunk, b""
        for match in _LINE.finditer(text):
            if not self._is_amid_line and not match[0].endswith(b"\n") and _is_held_back(match[0], is_end=not chunk):
                self._held = match[0]
                break
            time, line = self._count(match[0])
            if (start := self._resume_at) is not None:
                if self._since_ns > start.since_ns:
                    yield OutputPart(b"", OutputPosition(0, self._since_ns), _ROTATED)
                elif self._since_ns < start.since_ns or self._offset < start.offset:
                    continue
                elif (new := self._offset - start.offset) < len(line):
                    time, line = b"", line[len(line) - new :]
                self._resume_at = None
            content += time + line if self._keeps_times else line
        if content:
            yield OutputPart(bytes(content), OutputPosition(self._offset, self._since_ns))
        if not chunk and self._resume_at is not None:
            yield OutputPart(b"", self._resume_at, _ROTATED)

    def _count(self, line: bytes) -> tuple[bytes, bytes]:
        """Advance past a line, or a piece of one. Returns its time, if it has one, and the job's bytes."""
        time = None if self._is_amid_line else _TIME.match(line)
        if time and (at_ns := _seconds(time[1] + time[3]) * 10**9 + int(time[2])) > self._since_ns:
            self._since_ns, self._offset = at_ns, 0
        length = time.end() if time else 0
        self._offset += len(line) - length
        self._is_amid_line = not line.endswith(b"\n")
        return line[:length], line[length:]


def _is_held_back(start: bytes, *, is_end: bool) -> bool:
    """Whether to hold back an unfinished line, because it may be a timestamp or an error of the kubelet.

    At the end of the response (`is_end`), only a line that does begin like such an error is held back.
    """
    if start.startswith(_TRAILERS):
        return len(start) <= _MAX_TRAILER_BYTES
    return not is_end and (bool(_START_OF_TIME.fullmatch(start)) or any(each.startswith(start) for each in _TRAILERS))


@lru_cache(maxsize=1)
def _seconds(text: bytes) -> int:
    try:
        return int(datetime.fromisoformat(text.decode()).timestamp())
    except ValueError:
        return 0
