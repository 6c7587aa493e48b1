"""The log messages of one process of a node.

They come through a pipe, so that a limit on the size of its files does not affect them.
"""

import json
import re
import threading
import time
from contextlib import suppress
from typing import NamedTuple

from tests.support import stall

_CONSOLE_READY = re.compile(r"\[info *\] ready +(?:.*\burl=(?P<url>\S+))?")


class Line(NamedTuple):
    text: str
    message: dict  # a line that is no JSON has only the field `event`
    arrives_at: float


class NodeLog:
    """Reads the stream in a thread. `ready` is the "ready" message, or None until it has arrived."""

    def __init__(self, stream):
        self.ready = None
        self._lines = []
        self._reader = threading.Thread(target=self._read, args=(stream,), daemon=True)
        self._reader.start()

    def _read(self, stream):
        with stream:
            for line in stream:
                text = line.decode(errors="replace")
                self._lines.append(Line(text, message := _parse(text), time.monotonic() + stall.log_delay()))
                if message["event"] == "ready":
                    self._deliver_all()  # a late "ready" would only make the start slower
                    self.ready = message

    def _deliver_all(self):
        self._lines = [line._replace(arrives_at=0) for line in self._lines]

    def finish(self, seconds, *, was_killed):
        """Read the rest, after the process has ended."""
        self._reader.join(seconds)
        if was_killed:
            self._lines = self.arrived
        self._deliver_all()

    @property
    def arrived(self):
        now = time.monotonic()
        return [line for line in self._lines if line.arrives_at <= now]

    @property
    def tail(self):
        return "".join(line.text[-1000:] for line in self._lines[-25:])


def _parse(text):
    with suppress(ValueError):
        if text.startswith("{"):
            return json.loads(text)
    ready = _CONSOLE_READY.search(text)
    return {"event": "ready", **ready.groupdict()} if ready else {"event": text.rstrip()}
