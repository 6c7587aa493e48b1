"""`make bench`: measures every number that this project promises, and prints a table.

    python tests/bench/run.py [PART ...]      parts: see PARTS; the default is all of them

Only compare ratios within one run. Numbers from different machines, or from different times, are not comparable. Ratios
to programs in Go also depend on how Python was built, so the first line names the interpreter.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

sys.path.insert(0, str(Path(__file__).parents[2]))

from slimjobs.deploy.server.assembly import SWITCH_INTERVAL_SECONDS
from tests.bench import (
    admission,
    against_release,
    archive,
    archive_questions,
    bulk,
    catch_up,
    containers,
    dashboard,
    failover,
    full_backup,
    groups,
    history,
    idle,
    memory,
    missing,
    notifications,
    output,
    output_search,
    pauses,
    queue_lengths,
    reads,
    request_rates,
    scaling,
    schedules,
    short_processes,
    side_by_side,
    virtual_time,
    waiting,
    what_if,
)
from tests.bench.growth import run as growth
from tests.bench.many_jobs import run as many_jobs
from tests.bench.on_kubernetes import burst, finished_jobs, gates, latency, sustained
from tests.bench.table import Row, print_table

PARTS: Final[Mapping[str, tuple[str, Callable[[], list[Row]]]]] = {
    "memory": ("Memory of the whole node", memory.main),
    "idle": (idle.TITLE, idle.main),
    "pauses": ("The snapshot of a long queue", pauses.main),
    "queue": ("Short and long queues", queue_lengths.main),
    "admission": (admission.TITLE, admission.main),
    "bulk": ("Many runs at once", bulk.main),
    "groups": ("Groups", groups.main),
    "notifications": ("Notifications of one node", notifications.main),
    "waiting": (waiting.TITLE, waiting.main),
    "waiting-5000": (waiting.TITLE, waiting.large),
    "output": (output.TITLE, output.main),
    "search": (output_search.TITLE, output_search.main),
    "history": ("The history store", history.main),
    "backup": ("A full backup", full_backup.main),
    "archive": ("Archives of 100,000 and 1,000,000 runs", archive.main),
    "archive-questions": ("Questions about an archive", archive_questions.main),
    "what-if": ("A month under another configuration", what_if.main),
    "virtual-time": ("Simulations in virtual time", virtual_time.main),
    "dashboard": ("The dashboard, with 50,000 queued runs and a million in the history", dashboard.main),
    "catching-up": ("An empty node behind a log of a million records", catch_up.main),
    "reads": (reads.COSTS_TITLE, reads.costs),
    "reads-limited": (reads.LIMITED_TITLE, reads.limited),
    "requests": (request_rates.TITLE, request_rates.main),
    "release": (against_release.TITLE, against_release.main),
    "scaling": (scaling.TITLE, scaling.main),
    "schedules": (schedules.TITLE, schedules.main),
    "missing": (missing.TITLE, missing.main),
    "many-jobs": (many_jobs.TITLE, many_jobs.main),
    "growth": (growth.TITLE, growth.main),
    "processes": (short_processes.TITLE, short_processes.on_this_machine),
    "processes-guest": (short_processes.GUEST_TITLE, short_processes.in_guest),
    "containers": (containers.TITLE, containers.main),
    "kubernetes": (sustained.TITLE, sustained.main),
    "kubernetes-burst": (burst.TITLE, burst.main),
    "kubernetes-gates": (gates.TITLE, gates.main),
    "kubernetes-latency": ("Single runs and schedules on Kubernetes, beside Jobs and CronJobs", latency.main),
    "kubernetes-memory": ("A node with many finished Jobs", finished_jobs.main),
    "failover": ("The outage after the leader's death, beside etcd", failover.main),
    "nomad": (side_by_side.TITLE, side_by_side.main),
}


def main() -> None:
    names = sys.argv[1:] or list(PARTS)
    if unknown := [part for part in names if part not in PARTS]:
        sys.exit(f"no such part: {', '.join(unknown)}; there are {', '.join(PARTS)}")
    sys.setswitchinterval(SWITCH_INTERVAL_SECONDS)
    print(f"Python {sys.version}, {Path(sys.executable).resolve()}", flush=True)
    for number, part in enumerate(names, 1):
        title, measure = PARTS[part]
        print(f"[{number}/{len(names)}] {title} ...", file=sys.stderr, flush=True)
        print_table(title, measure())


if __name__ == "__main__":
    main()
