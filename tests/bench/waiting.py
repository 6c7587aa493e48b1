"""How much callers that wait for their runs slow a node with the chart's limits, compared with callbacks.

Each caller is a thread that triggers one run through a shared `Client`. Each way to learn the outcome gets a new node.
The jobs write their outcomes to a ledger, with which the callers' are compared. It needs root, for the limits.
"""

from __future__ import annotations

import http.client
import json
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from slimjobs.client import Client, ClientError
from tests.bench.table import Row, at_most
from tests.core.node.notifications.support.receiver import SECRET, receiver
from tests.e2e.support.cgroups import POD_MIB, memory_group, processor_limit
from tests.support.nodes import node

MILLICORES = 400
TITLE = f"Callers that wait, at a node with {MILLICORES / 1000} processors and {POD_MIB} MiB"
SECONDS_PER_RUN = 0.5
"""Callers give up after this time for each run."""

SCRIPT = 'sleep 0.1; echo "$SLIMFAAS_JOB_ID $1" >> "$0"; [ "$1" = Succeeded ]'


class Measurement(NamedTuple):
    seconds: float
    """Until the last caller had its outcome, or gave up."""
    work_seconds: float
    """Until the last job had written to the ledger."""
    correct: int
    """The callers whose outcome is the only one that the ledger has for their run."""
    peak_mib: float
    """The anonymous memory of the node and its jobs."""


def client_wait(client, _port, run, deadline):
    return client.wait(run, deadline - time.monotonic()).status


def long_poll(_client, port, run, deadline):
    """A plain HTTP client on its own connection. It honours `Retry-After`, and pauses 1 s after a lost connection."""
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=90)) as connection:
        while time.monotonic() < deadline:
            try:
                connection.request("GET", f"/runs/{run.id}/status?wait=60")
                response = connection.getresponse()
                body = response.read()
            except OSError, http.client.HTTPException:
                connection.close()
                time.sleep(1)
                continue
            if response.status != 200:
                time.sleep(int(response.headers.get("Retry-After", 1)))
            elif (work := json.loads(body))["HasEnded"]:
                return work["Status"]
    return None


def called_back(application, count, deadline):
    """The outcomes by run, once so many have arrived."""
    outcomes = {}
    while len(outcomes) < count and time.monotonic() < deadline:
        time.sleep(0.05)
        while application.requests:
            run = application.requests.pop(0).json["data"]
            outcomes[run["Id"]] = run["Status"]
    return outcomes


@contextmanager
def limited_node(ledger, callback_url):
    job = {"Command": ["sh", "-c", SCRIPT, str(ledger)], "NumberParallelJob": 4, "BackoffLimit": 0}
    document = {"Configurations": {"work": job}}
    if callback_url:
        document["Webhooks"] = {"application": {"Url": callback_url, "Secret": SECRET}}
        job["Notify"] = [{"Webhook": "application", "On": ["Succeeded", "Failed"]}]
    with (
        memory_group(POD_MIB) as group,
        node(ledger.with_name("data"), cgroup=group, SlimFaas__JobsConfiguration=json.dumps(document)) as served,
        processor_limit(served.ready().pid, MILLICORES),
    ):
        yield served
        served.check()


def measure(count, wait):
    """`wait` returns the status of an ended run. If it is None, the node calls back. Every tenth run fails."""
    outcomes, go = {}, threading.Event()

    def call(number):
        go.wait()
        with suppress(ClientError):  # this caller then has no outcome
            run = client.trigger("work", ["Succeeded" if number % 10 else "Failed"])
            if wait:
                outcomes[run.id] = wait(client, served.port, run, deadline)

    with tempfile.TemporaryDirectory() as directory, receiver() as application:
        ledger = Path(directory, "ledger")
        with limited_node(ledger, None if wait else application.url) as served, ThreadPoolExecutor(count) as pool:
            client = Client(served.url, on_retry=lambda _: None)
            calls = pool.map(call, range(count))
            began, deadline = time.time(), time.monotonic() + count * SECONDS_PER_RUN
            go.set()
            list(calls)
            if not wait:
                outcomes = called_back(application, count, deadline)
            seconds, peak_mib = time.time() - began, served.cgroup.take_peak_mib()
        written = {}
        for run_id, status in map(str.split, ledger.read_text().splitlines()):
            written.setdefault(run_id, []).append(status)
        correct = sum(written.get(run_id) == [status] for run_id, status in outcomes.items())
        return Measurement(seconds, ledger.stat().st_mtime - began, correct, peak_mib)


def compare(count, ways):
    def describe(result):
        times = f"{result.seconds:.1f} s (the work: {result.work_seconds:.1f} s)"
        return f"{times}, {result.correct:,} correct outcomes, {result.peak_mib:.0f} MiB"

    callbacks = measure(count, None)
    rows = [Row(f"{count:,} runs with callbacks", describe(callbacks), "")]
    for name, wait, aim in ways:
        result = measure(count, wait)
        ratio, is_complete = result.seconds / callbacks.seconds, result.correct == callbacks.correct == count
        goal = at_most(aim, ratio, "the time with callbacks") if is_complete else "every outcome: NOT REACHED"
        rows.append(Row(name, f"{describe(result)}; {ratio:.2f} times", goal))
    return rows


def main() -> list[Row]:
    return compare(500, [("threads in Client.wait", client_wait, 1.5), ("plain long polls", long_poll, 2)])


def large() -> list[Row]:
    return compare(5000, [("threads in Client.wait", client_wait, 1.5)])
