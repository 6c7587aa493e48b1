"""The steps of the faults that have no row in the state. Each begins as soon as it is due, and gets one.

Releases up to 0.11.0 kept 100 rows of a kind, and only counted the further faults that they had reported. If the state
has such a count, say 3, the first three faults that are older than the last message get their rows without beginning
again. If only two faults are left, the third has ended.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping

from slimjobs.core.attention import AttentionKind
from slimjobs.core.machine.alerts.sightings import Sighting, is_missing_work, unreported_failure
from slimjobs.core.machine.alerts.steps import Comparison, Move, Step, beginning, row_of
from slimjobs.eventlog.events.faults import failure_key


class NewFaults:
    """Call `step_of` for each sighting without a row, and then read the rest."""

    def __init__(self, comparison: Comparison) -> None:
        self._comparison = comparison
        reported = comparison.state.faults
        self._to_adopt = Counter(dict(reported.others))
        self._gone = self._to_adopt.copy()
        # Releases up to 0.10.0 had a fault for each skipped schedule. Those all end, and their jobs' faults begin.
        skips = (each for each in reported.by_key.values() if each.kind == AttentionKind.SCHEDULE_SKIPPED)
        if self._to_adopt[AttentionKind.SCHEDULE_SKIPPED] and not any(map(is_missing_work, skips)):
            del self._to_adopt[AttentionKind.SCHEDULE_SKIPPED]

    def step_of(self, sighting: Sighting) -> Step | None:
        """None if the fault may not be sent yet."""
        kind = sighting.kind
        if kind in self._to_adopt:
            self._gone[kind] -= 1
        if not self._comparison.is_due(sighting):
            return None
        if self._to_adopt[kind] and sighting.at <= self._comparison.state.faults.written_at:
            self._to_adopt[kind] -= 1
            return Step(Move.GOES_ON, sighting, noted_row=row_of(sighting))
        return beginning(sighting)

    @property
    def counted_ends(self) -> Counter[str]:
        """By kind, how many of the faults that were only counted are gone. A new leader may not have heard of all."""
        unsure = self._to_adopt if self._comparison.is_leader_new else ()
        return Counter({kind: count for kind, count in self._gone.items() if count > 0 and kind not in unsure})

    def of_recovered_jobs(self, with_row: Collection[str], present: Mapping[str, Sighting]) -> Iterator[Step]:
        """A job's first failure begins a fault even if another run has succeeded before the leader could report it.

        Such a fault has no sighting. The next comparison finds it gone.
        """
        comparison = self._comparison
        for job in reversed(list(comparison.state.faults.failures)):  # the latest failure first
            key = failure_key(job)
            if key in with_row or (key in present and comparison.is_due(present[key])):
                continue
            failure = unreported_failure(comparison.state, job)
            if failure is not None and comparison.unreported_before.get(job):  # a later one may be missing work
                yield beginning(failure)
