"""Reports the condition of the runner's disk to `GET /attention`. That needs no write, so it works on a full disk."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

import trio

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.ports.runner_storage import RunnerStorage, StorageCondition

CHECK_SECONDS: Final = 1.0


async def report_storage_forever(
    storage: RunnerStorage, report: Callable[[str, tuple[AttentionEntry, ...]], None]
) -> None:
    """Report the entries whenever the condition has changed."""
    reported = StorageCondition()
    while True:
        if (condition := storage.storage_condition()) != reported:
            reported = condition
            report("runner", tuple(_entries(condition)))
        await trio.sleep(CHECK_SECONDS)


def _entries(condition: StorageCondition) -> Iterator[AttentionEntry]:
    if condition.disk_fault:
        yield AttentionEntry(
            AttentionKind.RUNNER_DISK,
            AttentionSeverity.FAULT,
            f"The runner's disk {condition.disk_fault}, so runs may not start or end, and output is lost",
            "remove files from the volume of its SlimData__Directory, or enlarge or repair that volume",
        )
    if condition.was_output_damaged:
        yield AttentionEntry(
            AttentionKind.OUTPUT_DAMAGED,
            AttentionSeverity.NOTICE,
            "Damage was found in the stored output within the last day, and some output may be missing",
            "check the runner's disk",
        )
    for job in condition.jobs_with_dropped_output:
        yield AttentionEntry(
            AttentionKind.OUTPUT_DROPPED,
            AttentionSeverity.NOTICE,
            "some of its output was dropped before its time within the last day",
            "enlarge the runner's volume or SlimFaas__MaxStoredOutputBytes, or lower StoreOutputDays",
            job=job,
        )
