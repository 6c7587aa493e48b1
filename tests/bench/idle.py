"""The processor time of an idle leader and an idle follower, with few definitions and with many.

    python -m tests.bench.idle [SECONDS]

Each definition has a schedule, a service, a pool, a webhook and `ExpectSuccessSeconds`, none of which is due. The
configuration comes from a file, and backups are on. The clusters run side by side, so other load affects both alike.
"""

from __future__ import annotations

import ctypes
import json
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tests.bench.table import Row, at_most, print_table
from tests.bench.three_nodes import three_nodes

TITLE: Final = "Idle nodes"
FEW: Final = 10
MANY: Final = 1000
SECONDS: Final = 60
"""One interval of the backups."""

SETTLE_SECONDS: Final = 5
AIM: Final = 1.25


def main(seconds: int = SECONDS) -> list[Row]:
    with _idle_cluster(FEW) as few, _idle_cluster(MANY) as many:
        time.sleep(SETTLE_SECONDS)
        before = {pid: _processor_seconds(pid) for pid in (*few, *many)}
        time.sleep(seconds)
        shares = {pid: (_processor_seconds(pid) - used) / seconds for pid, used in before.items()}
    roles = zip(("the leader", "a follower"), few, many, strict=True)
    return [_row(role, shares[small], shares[large]) for role, small, large in roles]


def _row(role: str, few: float, many: float) -> Row:
    shown = f"{few:.2%} and {many:.2%} of a core: {many / few:.2f} times"
    return Row(f"{role}, with {FEW} and {MANY:,} definitions", shown, at_most(AIM, many / few, "as much"))


def configuration(definitions: int) -> str:
    """A configuration in which five definitions share a pool. Its services and its webhook are never contacted."""
    names = [f"job-{number}" for number in range(definitions)]
    jobs = {
        name: {
            "Command": ["/bin/true"],
            "DependsOn": [f"service-{number}"],
            "Pool": f"pool-{number // 5}",
            "ExpectSuccessSeconds": 86_400,
            "Notify": ["ops"],
        }
        for number, name in enumerate(names)
    }
    return json.dumps(
        {
            "Configurations": jobs,
            "Schedules": {name: [{"Schedule": "0 0 29 2 *", "TimeZone": "Europe/Paris"}] for name in names},
            "Dependencies": {
                f"service-{number}": {"Command": ["/bin/true"], "ReadyPort": 20_000 + number}
                for number in range(definitions)
            },
            "Pools": {job["Pool"]: {"Slots": 2} for job in jobs.values()},
            "Webhooks": {"ops": {"Url": "http://127.0.0.1:9/"}},
        }
    )


@contextmanager
def _idle_cluster(definitions: int) -> Iterator[tuple[int, int]]:
    """The process ids of the leader and of a follower."""
    with tempfile.TemporaryDirectory(dir=".") as folder:
        directory = Path(folder).resolve()
        (file := directory / "jobs.json").write_text(configuration(definitions))
        with three_nodes(
            directory,
            SlimFaas__JobsConfiguration="",
            SlimFaas__JobsConfigurationFile=str(file),
            SlimData__BackupDirectory=str(directory / "backups"),
        ) as nodes:
            leader, follower, _ = nodes.leader_first()
            yield leader.pid, follower.pid


# /proc counts in ticks of 10 ms, and an idle node uses about one a second.
def _processor_seconds(pid: int) -> float:
    clock = ctypes.c_int()
    assert ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) == 0
    return time.clock_gettime(clock.value)


if __name__ == "__main__":
    print_table(TITLE, main(*map(int, sys.argv[1:])))
