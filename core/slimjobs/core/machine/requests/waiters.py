"""Callers that wait for an event of a run: its next change of status, or the acceptance of its deletion."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from slimjobs.core.machine.inputs import Token
from slimjobs.eventlog.events.runs import RunId


class RunWaiters[T]:
    """The waiters of each run, with their deadlines (monotonic ns)."""

    def __init__(self) -> None:
        self._by_token: dict[Token, tuple[RunId, int, T]] = {}
        self._by_run: dict[RunId, dict[Token, None]] = {}

    def __contains__(self, token: Token) -> bool:
        return token in self._by_token

    def __bool__(self) -> bool:
        return bool(self._by_token)

    def add(self, token: Token, run: RunId, until_ns: int, wait: T) -> None:
        """Let a caller wait for a run."""
        self._by_token[token] = run, until_ns, wait
        self._by_run.setdefault(run, {})[token] = None

    def drop(self, token: Token) -> None:
        """Remove a caller, if it waits."""
        waiting = self._by_token.pop(token, None)
        if waiting is None:
            return
        tokens = self._by_run[waiting[0]]
        del tokens[token]
        if not tokens:
            del self._by_run[waiting[0]]

    def clear(self) -> list[tuple[Token, RunId, T]]:
        """Remove and return all callers."""
        waiters = self.all()
        self._by_token.clear()
        self._by_run.clear()
        return waiters

    def for_runs(self, runs: Iterable[RunId]) -> list[tuple[Token, RunId, T]]:
        """The callers that wait for one of these runs."""
        found = [(token, run) for run in runs for token in self._by_run.get(run, ())]
        return [(token, run, self._by_token[token][2]) for token, run in found]

    def all(self) -> list[tuple[Token, RunId, T]]:
        """All callers that wait."""
        return [(token, run, wait) for token, (run, _, wait) in self._by_token.items()]

    def overdue(self, now_ns: int) -> list[tuple[Token, RunId, T]]:
        """The callers whose time is over."""
        return [(token, run, wait) for token, (run, until_ns, wait) in self._by_token.items() if until_ns <= now_ns]

    def deadlines(self) -> Iterator[int]:
        """The deadline of each waiter."""
        return (until_ns for _, until_ns, _ in self._by_token.values())
