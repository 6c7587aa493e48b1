"""The record of a seed: a line for each event, and a hash over everything that must be the same in two runs."""

from __future__ import annotations

import hashlib
from collections import Counter, deque

import trio

REPORTED_LINES = 400


class ProgramTrace:
    """`digest`: the hash. `lines`: the last lines of text. `faults`: how often each fault was injected."""

    def __init__(self) -> None:
        self.lines: deque[str] = deque(maxlen=REPORTED_LINES)
        self.faults: Counter[str] = Counter()
        self.began_at = trio.current_time()
        self._hash = hashlib.blake2b(digest_size=16)

    @property
    def now(self) -> float:
        """Simulated seconds since the beginning."""
        return trio.current_time() - self.began_at

    @property
    def digest(self) -> str:
        """The hash over everything so far."""
        return self._hash.hexdigest()

    def record(self, *words: object) -> None:
        """Add a line, and hash it."""
        line = f"{self.now:.6f} " + " ".join(map(str, words))
        self.lines.append(line)
        self._hash.update(line.encode())

    def note(self, content: bytes) -> None:
        """Hash something that is not worth a line."""
        self._hash.update(b"%.9f " % trio.current_time())
        self._hash.update(content)

    def mention(self, *words: object) -> None:
        """Add a line that is not hashed, since it depends on real time."""
        self.lines.append(f"{self.now:.6f} " + " ".join(map(str, words)))
