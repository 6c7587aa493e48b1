"""The memory of three nodes on Kubernetes at their default limits, stage by stage. It needs root.

    python -m tests.bench.memory_limits [MIB]

The argument is the memory limit of each node. With a high one, the last stages show what all limits take together.
"""

import sys
import tempfile
import time
from pathlib import Path

from tests.cluster.control_plane import control_plane
from tests.e2e.support.cgroups import POD_MIB
from tests.e2e.support.limit_scenario import run_scenario


def main(limit_mib=POD_MIB):
    started = time.monotonic()

    def report(stage, peaks):
        figures = "".join(f"{peak:8.1f}" for peak in peaks)
        print(f"{stage:44}{figures} MiB {time.monotonic() - started:6.0f} s", flush=True)

    with tempfile.TemporaryDirectory() as directory, control_plane(Path(directory) / "plane") as plane:
        alone, together = run_scenario(plane, Path(directory), limit_mib, report)
    for title, outcome in (("one at a time", alone), ("all at once", together)):
        print(f"{title}, reached:", *sorted(outcome.reached))
        print(f"{title}, refused for memory:", *sorted(outcome.refused))


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
