"""Chooses random operations. Their fields are explained in go/history.go."""

import random
import threading
from collections import Counter, defaultdict

from tests.support.jobs import ENDLESS

JOB_COUNT = 20
DEFINITION = {"Command": ENDLESS, "NumberParallelJob": 1, "MaxQueuedJobs": 8}
"""As the model assumes."""

WRITES = {"trigger": 28, "delete": 16, "pause": 4, "resume": 4}
WEIGHTS = WRITES | {"list": 22, "show": 14, "status": 8, "history": 4}
NEEDS_RUN = ("delete", "show", "history")
NO_RESPONSE = 0

OPERATIONS_PER_TURN = 300
"""A workload's clients use the same job, so that their requests conflict. After this many they go on to the next."""

MAX_OPEN_WRITES = 5
"""A job's writes that are in progress or have an unknown outcome. The check takes exponential time in their number."""


class Workload:
    """Operations on jobs that no other workload uses. Several threads share it."""

    def __init__(self, name, seed):
        self.jobs = [f"{name}-{number}" for number in range(JOB_COUNT)]
        self._random = random.Random(seed)
        self._lock = threading.Lock()
        self._count = 0
        self._open_writes = Counter()
        self._keyed_triggers = defaultdict(list)
        self._ids = defaultdict(list)

    def begin(self, kind=None):
        """The next operation, which must be passed to `end` with its response."""
        with self._lock:
            self._count += 1
            turn = self._count // OPERATIONS_PER_TURN % JOB_COUNT
            jobs = self.jobs[turn:] + self.jobs[:turn]
            job = next((each for each in jobs if self._open_writes[each] < MAX_OPEN_WRITES), None)
            assert job, "too many writes have an unknown outcome"
            kind = kind or self._random.choices(list(WEIGHTS), WEIGHTS.values())[0]
            if kind in NEEDS_RUN and not self._ids[job]:
                kind = "list"
            self._open_writes[job] += kind in WRITES
            return {"Job": job, "Kind": kind, **self._arguments(job, kind)}

    def end(self, operation):
        job = operation["Job"]
        with self._lock:
            if operation["Kind"] in WRITES and operation["Status"] not in (504, NO_RESPONSE):
                self._open_writes[job] -= 1
            self._ids[job] += [each["Id"] for each in operation.get("Rows", [operation]) if "Id" in each]

    def _arguments(self, job, kind):
        if kind in NEEDS_RUN:
            return {"Id": self._random.choice(self._ids[job][-12:])}
        if kind == "pause":
            return {"Reason": f"reason-{self._count}"}
        return self._trigger(self._keyed_triggers[job]) if kind == "trigger" else {}

    def _trigger(self, earlier):
        """A name that begins with `key` is also sent as the idempotency key."""
        draw, priority = self._random.random(), self._random.choice((0, 0, 0, 1))
        if earlier and draw < 0.35:
            return self._random.choice(earlier[-4:]) | ({"Priority": priority} if draw < 0.1 else {})
        if draw > 0.8:
            return {"Name": f"run-{self._count}", "Priority": priority}
        earlier.append({"Name": f"key-{self._count}", "Priority": priority})
        return earlier[-1]
