"""Drives a cluster to its limits on stored state. The limits are those that its metrics report."""

import http.client
import json
import secrets
import time
import uuid
from collections import deque
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from functools import partial
from itertools import count, islice, takewhile
from typing import NamedTuple

from prometheus_client.parser import text_string_to_metric_families

from slimjobs.core.decide.decision import Limits
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.schedules import ScheduleAdded
from slimjobs.projections.runs.tables import TOMBSTONES_KEPT
from slimjobs.projections.state import caller_bytes
from tests.e2e.support import log_seeding
from tests.support.nodes import configuration
from tests.support.processes import until

CALLERS = 16
CALLERS_WITH_LONG_BODIES = 4
ATTEMPTS = 20
TIMEOUT_SECONDS = 600
INTERNAL_NETWORK = "127.0.0.0/22"
SENT = 1000
"""The last queued runs arrive over HTTP."""
FEW = 200
"""The number of runs and schedules that share a limit in bytes."""
SHORT_BYTES = 24
"""The stored size of a run's or schedule's overrides, if the limits in bytes are not to be reached."""
LONG_JOBS = 100
"""The number of ended runs that share their limit in bytes."""
LONG_BYTES = 120_000

DASHBOARD_READS = (
    "/jobs/overview?limit=50",
    "/jobs/overview?sort=next",
    "/jobs/overview?sort=failed",
    "/jobs/schedules?limit=100&q=waits",
    "/jobs/schedules?owing=true",
    "/runs?unresolved=latest&limit=30",
    "/runs?unresolved=all&limit=30",
)

WAITING_JOBS = [f"waits{number}" for number in range(10)]
_SMALL = {"cpu": "1m", "memory": "1Mi"}
_JOB = {"Image": "none", "Command": ["true"], "Resources": {"Requests": _SMALL, "Limits": _SMALL}}
_ENDS = {"Image": "axaguildev/fibonacci-batch:latest", "NumberParallelJob": 20, "TtlSecondsAfterFinished": 36_000}
CONFIGURATION = configuration(
    {"ends": _JOB | _ENDS} | {name: _JOB | {"DependsOn": ["absent"]} for name in WAITING_JOBS}
)
_PER_CUSTOMER = {"NumberParallelPerKey": 1, "Parameters": {"CUSTOMER": {"Required": True, "Shown": True}}}
CUSTOMERS_CONFIGURATION = configuration(dict.fromkeys(WAITING_JOBS, _JOB | _PER_CUSTOMER))
CATCH_UP_CONFIGURATION = configuration(dict.fromkeys(WAITING_JOBS, _JOB | _PER_CUSTOMER | {"CatchUpSeconds": 604_800}))


def connect(port, source="127.0.0.1"):
    return closing(http.client.HTTPConnection("127.0.0.1", port, TIMEOUT_SECONDS, (source, 0)))


def _expression(number):
    return f"{number % 60} {number // 60 % 24} 29 2 *"


def _arguments(stored_bytes):
    """Arguments that count as this many bytes towards a limit, and compress as badly as a token does."""
    length = 2 * stored_bytes - caller_bytes(Overrides(args=("x" * stored_bytes,)), "")
    return [secrets.token_urlsafe(length)[:length]]


@dataclass
class Outcome:
    """The names of the limits that were seen reached, and of those on the way to which the memory budget refused."""

    reached: set = field(default_factory=set)
    refused: set = field(default_factory=set)

    def is_refused(self, limit, response, content):
        """Whether this response is a refusal for memory. It is then noted."""
        if response.status < 400 or "SlimFaas__MaxMemoryBytes" not in content["detail"]:
            return False
        assert response.status in (429, 503)
        assert int(response.getheader("Retry-After")) > 0
        self.refused.add(limit)
        return True


class Measured(NamedTuple):
    """A node's metrics of limits, by name. `reached` are those that are used to within 2 %."""

    limits: dict
    used: dict
    refusals: dict
    reached: set


class Filler:
    """Sends requests to the node at `port`. `runs` and `schedules` are the paths of what it may delete again."""

    def __init__(self, port):
        self.port = port
        self.outcome = Outcome()
        self.runs, self.schedules, self.long_run = [], [], ""
        self._keys = count()
        self.limits = self.measure().limits

    def measure(self, port=None):
        """Read the metrics of a node, and note the limits that are reached."""
        families = text_string_to_metric_families(self._request("GET", "/metrics", port=port).decode())
        samples = {family.name: family.samples for family in families}
        limits, used, refusals = (
            {sample.labels["limit"]: int(sample.value) for sample in samples[f"slimfaas_jobs_{name}"]}
            for name in ("limit", "limit_used", "limit_refusals")
        )
        reached = {name for name, value in used.items() if value >= 0.98 * limits[name]}
        self.outcome.reached |= reached
        return Measured(limits, used, refusals, reached)

    def problems(self):
        return json.loads(self._request("GET", "/jobs/status"))["Problems"]

    # Over HTTP ------------------------------------------------------------------------------------------------------

    def add_long_run(self):
        """Returns its path."""
        self._add_runs("queued_bytes", 1, LONG_BYTES)
        return self.runs[-1]

    def add_long_runs(self, number):
        """`FEW` of them reach the limit in bytes."""
        self._add_runs("queued_bytes", number, self.limits["queued_bytes"] // FEW)

    def add_long_schedules(self):
        self._add_schedules("schedule_bytes", range(FEW), self.limits["schedule_bytes"] // FEW)

    def add_schedules(self):
        """Those that `schedule_events` leaves out."""
        self._add_schedules("schedules", range(self.limits["definition_schedules"]), SHORT_BYTES)

    def set_customer_schedules(self, count=None):
        """Set a schedule for each customer as the recipe does, with a UUID as its id, until the limit or a refusal."""
        numbers = range(count or self.limits["schedules"])
        self.schedules += self._create("schedules", map(self._customer_request, numbers))

    def _customer_request(self, number):
        customer = str(uuid.uuid4())
        body = {"Schedule": _expression(number), "Parameters": {"CUSTOMER": customer}, "ConcurrencyKey": customer}
        return "PUT", f"/job-schedules/{self._job_of(number)}/customer-{customer}", json.dumps(body).encode()

    # An ended run is kept compressed, which takes a quarter off its arguments.
    def run_long_jobs(self):
        self._run_jobs(LONG_JOBS, Limits().finished_bytes * 3 // 2 // LONG_JOBS)

    def run_short_jobs(self):
        self._run_jobs(self.limits["finished_jobs"], SHORT_BYTES)

    def _run_jobs(self, runs, size):
        self._post("finished_jobs", (("/job/ends", {"Args": _arguments(size)}) for _ in range(runs)))
        for status in ("Queued", "Pending", "Running"):
            until(partial(self._has_no_runs, status), f"no run is {status}", TIMEOUT_SECONDS, pause=0.5)
        self.measure()

    def _has_no_runs(self, status):
        return not json.loads(self._request("GET", f"/job/ends?status={status}&limit=1"))

    def fill_queue(self):
        self.long_run = self.add_long_run()
        self.runs.clear()
        self._add_runs(
            "queued_jobs", self.limits["queued_jobs"] - self.measure().used["queued_jobs"], SHORT_BYTES, True
        )

    def grow(self):
        """Add schedules and replace short runs by long ones, in turn, until each is at its limits or is refused."""
        limits = self.limits
        for step in range(10):
            used = self.measure().used
            end = limits["schedules"] * (step + 1) // 10
            self._add_schedules(
                "schedules", range(used["schedules"], end), limits["schedule_bytes"] // limits["schedules"]
            )
            missing = (limits["queued_bytes"] * (step + 1) // 10 - used["queued_bytes"]) // (LONG_BYTES // 3)
            if missing > 0:
                self.delete([self.runs.pop(0) for _ in range(missing)])
                self._add_runs("queued_bytes", missing, LONG_BYTES // 3)
            if {"schedules", "queued_bytes"} <= self.outcome.refused and self.measure().used["schedules"] < end:
                self.outcome.refused |= {"schedule_bytes", "definition_schedules"}  # the same requests fill these
                return

    def delete(self, paths):
        """Delete these runs or schedules, and empty the list."""
        for _, response, content in self._responses(("DELETE", path) for path in paths):
            assert response.status < 300 or response.status == 404, content  # 404: repeated after a 504
        paths.clear()

    def resume_and_pause(self):
        """Write two records about a schedule."""
        for action in ("resume", "pause"):
            self._request("POST", f"{self.schedules[0]}/{action}")

    def delete_a_finished_run(self):
        """Returns the name of its Job."""
        [run] = json.loads(self._request("GET", "/job/ends?limit=1"))
        self._request("DELETE", f"/job/ends/{run['Id']}")
        return run["Name"]

    def check_service(self):
        """Probes, reads and deletes work, each on a new connection."""
        for path in (
            "/health",
            "/ready",
            self.long_run,
            f"/job/{WAITING_JOBS[1]}",
            f"/job-schedules/{WAITING_JOBS[0]}",
        ):
            assert json.loads(self._request("GET", path))
        self._request("DELETE", self.runs.pop())

    def read_dashboard(self):
        """The reads that pass over all jobs, schedules or failures. The node keeps the code that they load."""
        for path in DASHBOARD_READS:
            self._request("GET", path)

    def wait_for_memory(self):
        """Wait until the node has closed the connections of the test, and has memory for more requests."""

        def is_free():
            measured = self.measure()
            return measured.used["connections"] < 3 and measured.used["memory_bytes"] < measured.limits["memory_bytes"]

        until(is_free, "memory is free", pause=0.1)

    def check_new_work(self):
        """Runs and schedules are accepted again, far above the minimum that is never refused."""
        fresh = Filler(self.port)

        def accepts():
            fresh.outcome = Outcome()
            fresh._add_runs("queued_jobs", 10, SHORT_BYTES)
            return not fresh.outcome.refused

        until(accepts, "runs are accepted")
        fresh._add_schedules("schedules", range(FEW), SHORT_BYTES)
        assert not fresh.outcome.refused

    def _add_runs(self, limit, number, size, keyed=False):
        posts = ((f"/job/{WAITING_JOBS[1]}", {"Args": _arguments(size)}) for _ in range(number))
        self.runs += self._post(limit, posts, keyed)

    def _add_schedules(self, limit, numbers, size):
        posts = (
            (f"/job-schedules/{self._job_of(number)}", {"Schedule": _expression(number), "Args": _arguments(size)})
            for number in numbers
        )
        self.schedules += self._post(limit, posts)

    def _job_of(self, schedule):
        return WAITING_JOBS[schedule // self.limits["definition_schedules"]]

    # In the log -----------------------------------------------------------------------------------------------------

    def schedule_events(self, _):
        """All schedules but those of the first job, with full ledgers."""
        added = [
            log_seeding.schedule(self._job_of(number), _expression(number), _arguments(SHORT_BYTES))
            for number in range(self.limits["definition_schedules"], self.limits["schedules"])
        ]
        yield from added
        yield from log_seeding.full_ledgers(added)

    def failing_schedule_events(self, state):
        """The `schedule_events`, and then a failed run of every schedule."""
        schedules = list(state.schedules.by_id.values())
        for event in self.schedule_events(state):
            schedules += [event] if isinstance(event, ScheduleAdded) else []
            yield event
        assert len(schedules) == self.limits["schedules"]
        for each in schedules:
            yield from log_seeding.failed_firing(state, each)

    def queue_and_key_events(self, state):
        """All queued runs but `SENT`, and deleted runs for the other keys."""
        limits, first, others = self.limits, WAITING_JOBS[0], WAITING_JOBS[1:]
        runs = limits["queued_jobs"]
        spare_keys = limits["idempotency_keys"] - runs
        assert spare_keys >= TOMBSTONES_KEPT
        for number in range(spare_keys):
            yield from log_seeding.deleted_run(state, others[number % len(others)])
        for number in range(runs - SENT):
            job = first if number < limits["definition_idempotency_keys"] else others[0]
            yield from log_seeding.queued_run(state, job, _arguments(SHORT_BYTES))

    def ledger_events(self, state):
        return log_seeding.full_ledgers(state.schedules.by_id.values())

    def aging_events(self, state):
        """All that makes a schedule grow, and that no lack of memory refuses."""
        yield from self.ledger_events(state)
        for schedule in state.schedules.by_id.values():
            yield from log_seeding.failed_firing(state, schedule)
            yield log_seeding.replacement(schedule)

    def missing_days(self, days, state):
        """The lists of the schedules fill side by side, as in `full_ledgers`. The last day fails."""
        for days_ago in range(days - 1, 0, -1):
            for schedule in state.schedules.by_id.values():
                yield log_seeding.listed_skip(state, schedule, days_ago)
        for schedule in state.schedules.by_id.values():
            yield from log_seeding.failed_firing(state, schedule)
            yield log_seeding.replacement(schedule)

    def missing_times(self):
        lines = self._request("GET", "/metrics").decode().splitlines()
        return sum(int(float(each.split()[-1])) for each in lines if each.startswith("slimfaas_jobs_missing_times{"))

    # Sending --------------------------------------------------------------------------------------------------------

    def _request(self, method, path, port=None):
        """The body of a request that must succeed. A node that is short of memory may close the connection first."""
        for _ in range(ATTEMPTS):
            try:
                with connect(port or self.port) as connection:
                    connection.request(method, path)
                    response = connection.getresponse()
                    result = response.read()
            except (ConnectionError, http.client.IncompleteRead) as error:
                result = error
            else:
                if response.status < 300:
                    return result
                assert response.status in (503, 504), (path, result)
            time.sleep(1)
        raise AssertionError((path, result))

    def _post(self, limit, posts, keyed=False):
        """Send (path, body) until a limit or the memory budget refuses one. Returns the paths of what was created."""

        def requests():
            for path, body in posts:
                key = {"Idempotency-Key": f"key-{next(self._keys)}"} if keyed else {}
                yield "POST", path, json.dumps(body).encode(), key

        return self._create(limit, requests())

    def _create(self, limit, requests):
        """The same for whole requests. What they create is below the first two segments of their paths."""
        created, refused = [], []
        for path, response, content in self._responses(takewhile(lambda _: not refused, requests)):
            if self.outcome.is_refused(limit, response, content) or response.status == 429:
                refused.append(path)
            else:
                assert response.status < 300, content
                created.append("/".join([*path.split("/")[:3], content["Id"]]))
        self.measure()
        return created

    def _responses(self, requests):
        """Send requests on many connections at once. Yields the path, the response and its JSON for each."""
        requests, pending = iter(requests), deque()
        with ExitStack() as stack:
            for request in islice(requests, CALLERS):
                connection = stack.enter_context(connect(self.port))
                connection.request(*request)
                pending.append((connection, request))
                if request[0] == "POST" and len(request[2]) > 4096 and len(pending) == CALLERS_WITH_LONG_BODIES:
                    break
            while pending:
                connection, request = pending.popleft()
                yield request[1], *_response(connection, request)
                if (request := next(requests, None)) is not None:
                    connection.request(*request)
                    pending.append((connection, request))


# On a busy machine, the leader may not decide within 5 s.
def _response(connection, request):
    """The response to a request that was sent, and its JSON. The request is repeated while no leader decides."""
    for _ in range(ATTEMPTS):
        response = connection.getresponse()
        content = json.loads(response.read() or "null")
        if response.status not in (503, 504) or "memory" in content["detail"]:
            break
        time.sleep(int(response.getheader("Retry-After", "0")))
        connection.request(*request)
    return response, content
