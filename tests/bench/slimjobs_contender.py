"""This project as a contender: three nodes and a shared runner."""

from __future__ import annotations

import json
import re
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from signal import Signals
from typing import Any, Final

from slimjobs.deploy.cli.client import connect
from tests.bench import http_callers
from tests.bench.contenders import PAGE_SIZE, PARALLEL_RUNS, LeaderApi, RunsOfTrue
from tests.bench.outage import outage_seconds
from tests.bench.three_nodes import JOB, three_nodes
from tests.bench.wrk import HOST, KEY, HttpRequest
from tests.support.builds import CURRENT
from tests.support.clusters import Cluster

BODY: Final = json.dumps({"Args": [http_callers.PADDING]})
TRUE: Final = {"Command": ["/bin/true"], "NumberParallelJob": PARALLEL_RUNS}
_SUCCEEDED: Final = re.compile(r'^slimfaas_jobs_outcomes_total\{.*outcome="Succeeded".*\} (\S+)$', re.MULTILINE)


class Slimjobs:
    """The record of a trigger is as long as the value of an etcd put. Triggers that arrive together share one."""

    name = "slimjobs"

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    @contextmanager
    def accepting(self) -> Iterator[LeaderApi]:
        """The job's only slot is taken, so that runs queue."""
        with self._nodes(SlimFaas__MaxIdempotencyKeys="10000000") as nodes:
            leader = nodes.leader()
            trigger = HttpRequest(leader.port, "POST", f"/job/{JOB}", BODY)
            runs = [trigger.send()["Id"] for _ in range(PAGE_SIZE)]
            read_run = HttpRequest(leader.port, "GET", f"/job/{JOB}/{runs[-1]}")
            read_page = HttpRequest(leader.port, "GET", f"/job/{JOB}?limit={PAGE_SIZE}")
            assert len(read_page.send()) == PAGE_SIZE
            yield LeaderApi(
                leader.pid, trigger, trigger._replace(headers={"Idempotency-Key": KEY}), read_run, read_page
            )

    @contextmanager
    def running(self) -> Iterator[RunsOfTrue]:
        with self._nodes(SlimFaas__JobsConfiguration=json.dumps({"Configurations": {"true": TRUE}})) as nodes:
            yield runs_of_true(nodes.leader().port)

    def outage_seconds(self, how: Signals, callers: int) -> float:
        """The callers use all three nodes, and give up and retry as those of etcd do."""
        # Only the parent of a process can wait until a signal has taken effect. A prefix prevents forking in tests.
        with self._nodes(build=CURRENT.under("env")) as nodes:
            ports = (str(member.port) for member in nodes)
            command = [sys.executable, http_callers.__file__, str(callers), *ports]
            return outage_seconds(command, nodes.leader().pid, how)

    @contextmanager
    def _nodes(self, **options: Any) -> Iterator[Cluster]:
        with tempfile.TemporaryDirectory(dir=self._directory) as folder, three_nodes(Path(folder), **options) as nodes:
            yield nodes


def runs_of_true(port: int) -> RunsOfTrue:
    """The job `true` of the node at this port."""
    client = connect(f"http://{HOST}:{port}")

    def succeeded() -> int:
        return sum(int(float(count)) for count in _SUCCEEDED.findall(b"".join(client.stream("/metrics")).decode()))

    return RunsOfTrue(HttpRequest(port, "POST", "/job/true", BODY), succeeded)
