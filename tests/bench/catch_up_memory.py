"""Whether another job is served while a node in the default memory makes up four days of its customers.

    python -m tests.bench.catch_up_memory leader|command [CUSTOMERS [SECONDS]]

With `leader`, the job has `CatchUpSeconds`. With `command`, `schedule run --from --to` makes the days up. The other job
gets a trigger with a new idempotency key each second, and has a schedule for each minute. It ends with the catch-up, or
after so many seconds.
"""

import sys
import tempfile
import time
import uuid
from collections import Counter
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from pathlib import Path

from tests.e2e.support.cgroups import MIB, POD_MIB
from tests.e2e.support.image_environment import image_environment
from tests.support.nodes import SLIMJOBS, node
from tests.support.processes import Process, environment

DAYS = 4
SUCCEEDED = 'slimfaas_jobs_outcomes_total{definition="report",outcome="Succeeded"'
REPORT = {
    "Command": ["true"],
    "NumberParallelJob": 20,
    "NumberParallelPerKey": 1,
    "Parameters": {"CUSTOMER": {"Required": True, "Shown": True}},
}
EARLIER_CLOCK = f"""
import time
real = time.time_ns
time.time_ns = lambda: real() - {DAYS} * 86_400 * 10**9
time.time = lambda: time.time_ns() / 1e9
"""


def subscribe(service, customers):
    """The customers' times are spread over the day, so some become due during the catch-up."""
    client = service.client
    for number in range(customers):
        customer, (hour, minute) = str(uuid.uuid4()), divmod(number % 1440, 60)
        client.set_schedule(
            "report",
            f"customer-{customer}",
            f"{minute} {hour} * * *",
            parameters={"CUSTOMER": customer},
            concurrency_key=customer,
        )


def gauge(metrics, prefix):
    return sum(float(line.rpartition(" ")[2]) for line in metrics.splitlines() if line.startswith(prefix))


def watch(service, is_sending, seconds):
    started = time.monotonic()
    statuses = Counter()
    metrics = ""
    longest_queue = peak = 0
    service.client.set_schedule("dump", "each-minute", "* * * * *")
    while (elapsed := time.monotonic() - started) < seconds:
        statuses[service.request("POST", "/job/dump", {}, headers={"Idempotency-Key": uuid.uuid4().hex}).status] += 1
        response = service.request("GET", "/metrics")
        if response.status == 200:
            metrics = response.body
        queued = gauge(metrics, 'slimfaas_jobs_limit_used{limit="queued_jobs"}')
        missing = gauge(metrics, "slimfaas_jobs_missing_times")
        longest_queue = max(longest_queue, queued)
        peak = max(peak, gauge(metrics, 'slimfaas_jobs_limit_used{limit="memory_bytes"}'))
        if elapsed > 30 and not (queued or missing or is_sending()):
            break
        time.sleep(1)
    outcomes = Counter(each["Outcome"] for each in service.get("/job-schedules/dump/each-minute/fires")["Fires"])
    print(f"after {elapsed:.0f} s: {queued:.0f} runs queued, {missing:.0f} times missing")
    print(f"longest queue: {longest_queue:.0f}; peak: {peak / MIB:.1f} MiB")
    print(f"reports that succeeded: {gauge(metrics, SUCCEEDED):.0f}")
    print(f"the other job's triggers: {dict(statuses)}; its scheduled times: {dict(outcomes)}")


def main(sender, customers=8000, seconds=3600):
    report = REPORT | ({"CatchUpSeconds": 7 * 86_400} if sender == "leader" else {})
    limits = {"SlimFaas__MaxSchedulesPerJob": 10_000, "SlimFaas__MaxMemoryBytes": f"{POD_MIB}Mi", **image_environment()}
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        (folder / "sitecustomize.py").write_text(EARLIER_CLOCK)
        jobs = {"report": report, "dump": {"Command": ["true"]}}
        with node(folder / "data", jobs, PYTHONPATH=folder, **limits) as earlier:
            subscribe(earlier, int(customers))
            earlier.stop()
        service = stack.enter_context(node(folder / "data", jobs, **limits))
        if sender == "leader":
            watch(service, lambda: False, int(seconds))
            return
        today = datetime.now(UTC).date()
        period = "--from", str(today - timedelta(DAYS)), "--to", str(today)
        arguments = [*SLIMJOBS, "schedule", "run", "--yes", *period, "report"]
        with Process(arguments, folder / "output", env=environment({"SLIMJOBS_URL": service.url})) as command:
            watch(service, lambda: command.is_running, int(seconds))
        print("the command's last line:", *command.output.splitlines()[-1:])


if __name__ == "__main__":
    main(*sys.argv[1:])
