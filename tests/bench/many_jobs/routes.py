"""A request for every route. A route that needs no query and no body needs no entry here."""

import itertools

from slimjobs.http.routes.table import ROUTES
from tests.bench.many_jobs.installation import DUE_MS, job_name
from tests.e2e.dashboard.support.past import DAY, START_MS

JOB = job_name(1)
SCHEDULE = {"Schedule": "0 3 * * *"}
YESTERDAY = DUE_MS - DAY
QUERIES = {
    "GET /runs/status": "id={run}",
    "GET /job-schedules": "owner=on-call",
    "GET /schedule-preview": "schedule=0+3+*+*+*",
    "GET /job-schedules/{name}/{id}/preview": "schedule=0+4+*+*+*",
    "GET /jobs/at": f"time={YESTERDAY}",
    "GET /jobs/overview": f"from={START_MS - DAY}&to={START_MS + DAY // 4}",
    "GET /stats": f"from={START_MS - DAY}&step=1h",
    "GET /logs": "grep=deadlock",
    "GET /events": "from=0&limit=100",
    "GET /log/records": "from=1",
    "GET /log/snapshot": "from=1",
    "POST /missing/retry": f"job={job_name(5)}&dryRun=true",
    "POST /runs/retry": "status=Failed&dryRun=true",
    "POST /runs/cancel": "status=Queued&dryRun=true",
    "POST /runs/delete": "status=Queued&dryRun=true",
}
BODIES = {
    "POST /jobs": [{"Name": JOB}],
    "POST /hooks/{name}": {},
    "PUT /queues/{name}/limit": {"Limit": 1},
    "POST /job-schedules/{name}": SCHEDULE,
    "PUT /job-schedules/{name}/{id}": SCHEDULE,
    "PATCH /job-schedules/{name}/{id}": {"Schedule": "0 4 * * *"},
    "PUT /archives/{id}": {"Through": 1},
}
REFUSED = ("GET /job/{name}/{id}/logs",)
"""Its run has not started."""
NOT_TIMED = {
    "POST /cluster/transfer": "needs several nodes",
    "DELETE /cluster/members/{name}": "needs several nodes",
    "POST /cluster/restore": "needs a backup",
    "POST /cluster/reset-clock": "needs a log that is ahead of the clock",
}


def route_names():
    return [f"{route.method} {route.path}" for route in ROUTES if f"{route.method} {route.path}" not in NOT_TIMED]


class Requests:
    """Makes the requests to an installation. Each gets a run or a schedule of its own, which it may change."""

    def __init__(self, installation):
        self._node = installation.node
        self._failed_runs = installation.failed_runs
        self._numbers = itertools.count()

    def prepare(self, name):
        """Returns the method, the target and the body."""
        method, path = name.split()
        values = {"name": JOB, "pool": "pool-0", "run": self._failed_runs[0], "id": self._id_for(method, path)}
        values |= {"folder": "lib", "file": "api.js" if "{folder}" in path else "main.js"}
        body = BODIES.get(name)
        if name == "POST /missing/dismiss":
            body = {"Job": job_name(0), "Id": self._failed_runs[0]}
        return method, f"{path}?{QUERIES.get(name, '')}".format(**values).removesuffix("?"), body

    def _id_for(self, method, path):
        if "{id}" not in path:
            return None
        if path.startswith("/archives/"):
            return "a" * 16
        if path.startswith("/job-schedules/"):
            alias = f"customer-{next(self._numbers)}"
            self._node.request("PUT", f"/job-schedules/{JOB}/{alias}", SCHEDULE | {"Args": [alias]})
            return alias
        if path.startswith("/job/") or path.endswith(("/cancel", "/start")):
            return self._node.trigger(JOB, NotBefore=DUE_MS + DAY)
        return self._failed_runs[0] if method == "GET" else self._failed_runs.pop()
