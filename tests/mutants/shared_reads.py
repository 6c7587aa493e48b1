"""Mutants of the read cache: responses that outlast a change of the history."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

READS: Final = "http/test_shared_reads.py"

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "response-outlasts-a-change-of-the-history",
        "http/reads/sharing.py",
        " and arrived.revision <= self.began.revision",
        "",
        (f"{READS}::test_trimming_and_refilling_the_history_invalidate_responses",),
    ),
    Mutant(
        "copied-rows-keep-the-revision",
        "core/node/history/store/writer.py",
        "self.edits += 1",
        "pass",
        (f"{READS}::test_any_transaction_without_a_record_invalidates_responses",),
    ),
)
