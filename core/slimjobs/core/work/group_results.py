"""Chooses the run that has the result of each item of a group.

The retry of a group has only the items whose work was not done by then, in an earlier group or by a single retry. So
its results are spread over several groups.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import batched
from typing import Final

from slimjobs.core.work.pieces import ReadRun, RunRecord, earlier_runs, has_succeeded, runs_of_piece

BATCH_RUNS: Final = 100
"""The most runs in one request.

The link to the next page repeats their ids, and must fit the 4 KiB that nginx allows for all headers.
"""

ReadBatch = Callable[[Sequence[str]], Iterable[RunRecord]]
"""Finds some or all of these runs, newest first. They have `Result` and `Retries`, but no `Definition`."""


class ResultsMissing(Exception):
    """Some items of a group, or their results, cannot be read."""


def result_runs(
    group: RunRecord, read: ReadRun, read_batch: ReadBatch, list_items: Callable[[str], Sequence[str]]
) -> Iterator[RunRecord]:
    """Yield the run that has the result of each item. For a group's retry, that covers all original items.

    Raises `ResultsMissing` after the last run if any is missing. `list_items` gives the ids of the last tries of a
    group's items, newest first.
    """
    first = group
    for earlier in earlier_runs(group, read):
        if not earlier.get("Progress"):  # its job was not a group yet
            break
        first = earlier
    ids = list_items(first["Id"])
    is_complete = len(ids) == first["Progress"]["Total"] and (not first["RetryOf"] or bool(read(first["RetryOf"])))
    for batch in batched(reversed(ids), BATCH_RUNS, strict=False):
        runs = _Prefetched(read, read_batch)
        if first is group:
            runs.fetch(batch)
        else:
            runs.fetch_pieces(batch)
        for item in map(runs.read, batch):
            run = item if item is None or first is group or has_succeeded(item) else _repetition(item, group, runs.read)
            if run is None or _lacks_result(run):
                is_complete = False
            if run is not None:
                yield run
    if not is_complete:
        raise ResultsMissing


class _Prefetched:
    """Runs that were read in batches. Reading a run alone also explains its waits, which is slow in a large group."""

    def __init__(self, read: ReadRun, read_batch: ReadBatch) -> None:
        self._read, self._read_batch = read, read_batch
        self._runs: dict[str, RunRecord] = {}

    def fetch(self, ids: Sequence[str]) -> None:
        for batch in batched(ids, BATCH_RUNS, strict=False):
            for run in self._read_batch(batch):
                self._runs.setdefault(run["Id"], run)

    def fetch_pieces(self, ids: Sequence[str]) -> None:
        """Fetch these runs. For those that have not succeeded, also fetch their originals and retries, recursively."""
        while ids:
            self.fetch(ids)
            failed = [run for run in map(self._runs.get, ids) if run is not None and not has_succeeded(run)]
            related = {each for run in failed for each in (run["RetryOf"], *run["Retries"])}
            ids = sorted(each for each in related if each and each not in self._runs)

    def read(self, run_id: str) -> RunRecord | None:
        """Find a run, like a `ReadRun`.

        A partial run without a result is read again on its own. Batches lack the definition, which says whether the run
        should have a result.
        """
        run = self._runs.get(run_id)
        return self._read(run_id) if run is None or (run["Partial"] and run.get("Result") is None) else run


def _repetition(item: RunRecord, group: RunRecord, read: ReadRun) -> RunRecord | None:
    """The run that repeated a failed item in this later group.

    If the group did not repeat it, because a retry had already succeeded, the result is that retry.
    """
    successes = []
    for run in runs_of_piece(item, read):
        if run.get("Group") == group["Id"] and not run.get("RequeuedAs"):
            return run
        if has_succeeded(run):
            successes.append(run)
    return min(successes, key=lambda run: run["FinishTimestamp"], default=None)


def _lacks_result(run: RunRecord) -> bool:
    if run.get("ResultWithheld"):
        return True
    return bool(run["Partial"] and run.get("Result") is None and (run.get("Definition") or {}).get("KeepResult"))
