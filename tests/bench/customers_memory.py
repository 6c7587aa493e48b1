"""The idle memory of a node with its own runner, and how many customers it accepts in 76 MiB. It needs root.

python -m tests.bench.customers_memory pip|image
"""

import sys
import tempfile
import uuid
from concurrent.futures import ThreadPoolExecutor
from itertools import batched

from tests.bench.catch_up_memory import REPORT
from tests.e2e.support.cgroups import POD_MIB, memory_group
from tests.e2e.support.image_environment import image_environment
from tests.support.nodes import node

CUSTOMERS = 10_000
JOBS = {f"report-{number}": REPORT | {"CatchUpSeconds": 604_800} for number in range(8)}


def subscribe(service, number):
    """Whether the schedule was accepted. It is due only on 29 February, so that no run starts."""
    customer = str(uuid.uuid4())
    body = {"Schedule": f"{number % 60} 0 29 2 *", "Parameters": {"CUSTOMER": customer}, "ConcurrencyKey": customer}
    response = service.request("PUT", f"/job-schedules/report-{number % len(JOBS)}/customer-{customer}", body)
    assert response.status in (200, 201, 429), response
    return response.status != 429


def main(installation):
    variables = {"pip": dict, "image": image_environment}[installation]()
    with (
        tempfile.TemporaryDirectory() as directory,
        memory_group(POD_MIB) as pod,
        node(directory, JOBS, cgroup=pod, SlimFaas__MaxSchedulesPerJob=CUSTOMERS, **variables) as service,
        ThreadPoolExecutor(16) as callers,
    ):
        service.settle()
        print(f"idle, with the runner's guard: {pod.anonymous_mib:.1f} MiB", flush=True)
        accepted = 0
        for numbers in batched(range(CUSTOMERS), 100, strict=True):
            added = sum(callers.map(lambda number: subscribe(service, number), numbers))
            if not added:
                break
            accepted += added
        print(f"customers accepted: {accepted}")


if __name__ == "__main__":
    main(*sys.argv[1:])
