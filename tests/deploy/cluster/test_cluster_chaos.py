"""Three nodes and thirty-two clients, with a fault in every round.

Every response must stay true on every node. With SLIMJOBS_SOAK in the environment there are a hundred
rounds instead of ten. SLIMJOBS_SEED repeats the choices of a run that failed.
"""

from __future__ import annotations

import os
import random
import secrets
import sys
import time
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import pytest

from tests.deploy.cluster.support.client_history import stale_responses
from tests.deploy.cluster.support.committed_log import (
    CommittedLog,
    assert_ended,
    assert_kept,
    assert_reads_consistent,
    assert_refused_absent,
    assert_same_everywhere,
    run_records,
)
from tests.deploy.cluster.support.faults import FAULTS, FaultContext
from tests.deploy.cluster.support.load import Load
from tests.support.clusters import Cluster, cluster
from tests.support.network import Network

ROUNDS: Final = 100 if os.environ.get("SLIMJOBS_SOAK") else 10
SEED: Final = int(os.environ.get("SLIMJOBS_SEED") or secrets.randbits(32))
THINK_SECONDS: Final = 0.5
CALM_SECONDS: Final = 0.5
SLOW_SECONDS: Final = 0.02
TIMED_FAULTS: Final = ("the leader is killed",)
"""Faults that must be over in time, on a network as fast as a cluster's. In other rounds it may be slow."""

DRAIN_SECONDS: Final = 60 + 3 * ROUNDS
"""For everything that is left in the queues."""

CAPS: Final = {"steady": 8, "flaky": 4}
JOB_MIX: Final = ("steady", "steady", "steady", "flaky")
ATTEMPTS: Final = {"steady": 1, "flaky": 2}
SETTINGS: Final = {
    "SlimFaas__BackoffSeconds": "0.01",
    "SlimFaas__MaxFinishedJobs": "1000000",
    "SlimFaas__MaxIdempotencyKeys": "1000000",
    "SlimData__SnapshotIntervalEntries": "200",
}

# Each attempt writes down the id of its run. The first attempt of a flaky job fails.
STEADY: Final = 'printf "%s\\n" "$SLIMFAAS_JOB_ID" >> "$RUNS/starts"'
FLAKY: Final = f'{STEADY}; test -e "$RUNS/$SLIMFAAS_JOB_ID" || {{ : > "$RUNS/$SLIMFAAS_JOB_ID"; exit 1; }}'


def report(line: str) -> None:
    """Print a line that explains what the test did, or why it failed."""
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


def definition(script: str, cap: int, directory: Path) -> dict[str, Any]:
    return {
        "Command": ["/bin/sh", "-c", script],
        "Environments": [{"name": "RUNS", "value": str(directory)}],
        "NumberParallelJob": cap,
        "TtlSecondsAfterFinished": 36000,
    }


def rounds() -> Iterator[str]:
    """Every fault once in random order, then all of them again."""
    order, choice = list(FAULTS), random.Random(SEED)
    for number in range(ROUNDS):
        if number % len(order) == 0:
            choice.shuffle(order)
        yield order[number % len(order)]


def run_rounds(context: FaultContext) -> None:
    """In each round, cause a fault, then wait until everything has healed."""
    for number, name in enumerate(rounds()):
        started, outcome = time.monotonic(), "FAILED"
        context.reports.clear()
        if name not in TIMED_FAULTS and context.random.random() < 0.3:
            context.cluster.network.slow_down(SLOW_SECONDS)
            context.reports.append("slow links")
        try:
            FAULTS[name](context)
            context.cluster.network.heal()
            context.wait_until_healed()
            context.load.check()
            outcome = "healed"
        finally:
            took = time.monotonic() - started
            report(f"round {number}: {name}: {'; '.join(context.reports)}: {outcome} after {took:.1f} s")
        time.sleep(CALM_SECONDS)


def all_ended(running: Cluster) -> bool:
    response = running.request("GET", "/jobs/status")
    return response.status == 200 and not any(each["Queued"] or each["Active"] for each in response.body["Definitions"])


def read_whole_log(running: Cluster, log: CommittedLog) -> int | None:
    """Refresh the copy of the log. Returns the commit index of all nodes, or None if the copy ends elsewhere.

    Records can follow the end of the last run: its kept output, or the agreement on a checkpoint.
    """
    commit_index = running.settle()
    log.refresh(running)
    return commit_index if len(log.entries) == commit_index else None


def assert_checkpoints_agree(running: Cluster) -> None:
    """Check that all nodes report the same checkpoint with the same hash, while new records are written.

    In a quiet cluster they need not: a node that came back from a snapshot has no hash before the next checkpoint.
    """
    result: list[tuple[int, str]] = []

    def same_checkpoint() -> bool:
        result[:] = [(row["CheckpointIndex"], row["CheckpointHash"]) for row in running.members().values()]
        return len({index for index, _ in result}) == 1

    running.until(same_checkpoint, "all nodes report the same checkpoint")
    assert len(set(result)) == 1, result
    assert all(digest for _, digest in result), result


@pytest.mark.slow
def test_acknowledged_runs_survive_random_faults(tmp_path: Path) -> None:
    report(f"SLIMJOBS_SEED={SEED}")
    directory = tmp_path / "runs"
    directory.mkdir()
    jobs = {"steady": STEADY, "flaky": FLAKY}
    definitions = {job: definition(script, CAPS[job], directory) for job, script in jobs.items()}
    with cluster(tmp_path, definitions, SETTINGS, network=Network) as running:
        load = Load([member.port for member in running], JOB_MIX, SEED, THINK_SECONDS)
        context = FaultContext(running, load, tmp_path, SEED)
        with load.running():
            run_rounds(context)
            assert_checkpoints_agree(running)
            load.finish()
        running.until(lambda: all_ended(running), "every run has ended", DRAIN_SECONDS)
        log = context.log
        commit_index = running.until(lambda: read_whole_log(running, log), "the copy ends at the commit index")
        running.stop()

        assert_same_everywhere(running, log, commit_index)
        history = load.history
        found = run_records(log)
        assert_kept(history, found)
        assert_refused_absent(history, found)
        assert_ended(found, Counter((directory / "starts").read_text().split()), ATTEMPTS)
        assert next(stale_responses(history.responses), None) is None
        reads = assert_reads_consistent(history, log)

        report(f"{len(found)} runs, {len(history.deleted)} deletions, {reads} reads, {commit_index} entries")
        report(f"{len(history.unknown)} of unknown outcome, {len(history.rejected)} refused")
