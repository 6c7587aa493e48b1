"""How much output survives when many pods are evicted at once, and what that costs a leader of 76 MiB. It needs root.

    python -m tests.bench.drained_output [--pods 100] [--case quiet]

Each program has printed 1,000 lines of 100 bytes. After SIGTERM it prints some more, and then its last one. A lock lets
all of them do that together: when all their logs are open, or after `OPEN_SECONDS`.
"""

import argparse
import fcntl
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from tests.bench.cpu_time import processor_seconds
from tests.cluster.control_plane import control_plane
from tests.e2e.support.limit_scenario import grant_access
from tests.e2e.support.limited_pods import limited_pods
from tests.e2e.support.manifests import NAMESPACE
from tests.e2e.support.stopped_pods import evict, kept_output, open_logs, pods_by_run
from tests.support.nodes import configuration
from tests.support.processes import until

OPEN_SECONDS, SECONDS = 30, 300

CASES = {"quiet": (4096, 0), "loud": (4096, 5000), "large": (65536, 5000)}
"""By job: `KeepFailedOutputBytes`, and how many lines it prints on SIGTERM."""


def definition(lock, pods, kept_bytes, lines):
    on_stop = f"flock -s {lock} true; seq -f %099g {lines}; echo stopping $HOSTNAME; exit 143"
    script = f"trap '{on_stop}' TERM; seq -f %099g 1000; sleep 3000 & wait"
    resources = {"cpu": "1m", "memory": "1Mi"}
    return {
        "Image": "none",
        "Command": ["sh", "-c", script],
        "Resources": {"Requests": resources, "Limits": resources},
        "BackoffLimit": 0,
        "TtlSecondsAfterFinished": 0,
        "NumberParallelJob": pods,
        "KeepFailedOutputBytes": kept_bytes,
        "PodTemplate": {"spec": {"terminationGracePeriodSeconds": SECONDS}},
    }


def drain(plane, cluster, lock, job, count):
    admin, leader = plane.api("admin"), cluster.leader()
    runs = [each["Id"] for each in leader.request("POST", "/jobs", [{"Name": job}] * count).body]
    for run in runs:
        leader.until_status(job, run, "Running", SECONDS)
    pods = pods_by_run(admin, NAMESPACE)
    leader.cgroup.take_peak_mib()
    before_mib, before_seconds = leader.cgroup.anonymous_mib, processor_seconds(leader.popen.pid)
    with lock.open("w") as held, ThreadPoolExecutor(4) as pool:
        fcntl.flock(held, fcntl.LOCK_EX)
        list(pool.map(partial(evict, admin, NAMESPACE), pods.values()))
        deadline = time.monotonic() + OPEN_SECONDS
        until(lambda: open_logs(admin) >= count or time.monotonic() > deadline, "the logs are open", SECONDS, 1)
        streams, open_mib = open_logs(admin), leader.cgroup.anonymous_mib
    jobs = f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs?limit=1"
    until(lambda: not admin.get(jobs).body["items"], "all Jobs are gone", SECONDS, 1)
    seconds, peak_mib = processor_seconds(leader.popen.pid) - before_seconds, leader.cgroup.take_peak_mib()
    cluster.settle()
    outputs = {run: kept_output(leader, run) or "" for run in runs}
    whole = sum(text.endswith(f"stopping {pods[run]}\n") for run, text in outputs.items())
    print(
        f"{job}: {whole} of {count} with their last line, {sum(not each for each in outputs.values())} without output;",
        f"{before_mib:.1f} MiB before, {open_mib:.1f} with {streams} streams, peak {peak_mib:.1f};",
        f"{seconds:.1f} s of processor time",
        flush=True,
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pods", type=int, default=100)
    parser.add_argument("--case", choices=CASES, action="append")
    arguments = parser.parse_args()
    count = arguments.pods
    with tempfile.TemporaryDirectory() as directory, control_plane(Path(directory) / "plane") as plane:
        lock = Path(directory) / "lock"
        definitions = {job: definition(lock, count, *case) for job, case in CASES.items()}
        grant_access(plane)
        with limited_pods(plane, Path(directory), {"SlimFaas__JobsConfiguration": configuration(definitions)}) as nodes:
            for job in arguments.case or CASES:
                drain(plane, nodes, lock, job, count)


if __name__ == "__main__":
    main()
