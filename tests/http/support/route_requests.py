"""A valid request for every route, derived from its declaration."""

import json
import time
from urllib.parse import urlencode

from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, Hook, Visibility
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.http.routes.parameters import JOB, RUN
from tests.http.support.runs import in_status, started, trigger

IMPOSSIBLE = {"transferLeadership": 409, "removeMember": 409, "restoreSchedules": 400, "backUpCluster": 503}
"""What a caller with the right gets from this single node."""

INSIDE, OUTSIDE = "deploy-web", ("payroll", "payroll-open")
VALUE = "value-of-a-variable"
COMMON = {
    "image": "a:1",
    "number_parallel_job": 100,
    "environments": (EnvironmentVariable("REGION", VALUE),),
    "hook": Hook(),
}
DEFINITIONS = {
    "default": Definition(),
    INSIDE: Definition(**COMMON, on_failure=("payroll",)),
    "payroll": Definition(**COMMON),
    "payroll-open": Definition(**COMMON, visibility=Visibility.PUBLIC),
}
YEARLY = {"Schedule": "0 0 29 2 *"}


class Requests:
    """Makes a valid request for a route, with the run or schedule that it needs."""

    def __init__(self, clients, orchestrator):
        self.clients, self.orchestrator, self.outside_ids = clients, orchestrator, []

    async def run(self, job, status="Running"):
        run = await started(self.clients.trigger if job == INSIDE else self.clients.admin, job)
        if status == "Failed":
            self.orchestrator.end(parse_run_id(run), 1)
            await in_status(self.clients.admin, run, status)
        if job != INSIDE:
            self.outside_ids.append(run)
        return run

    async def schedule(self, job):
        return (await self.clients.admin.post(f"/job-schedules/{job}", YEARLY)).json["Id"]

    async def of(self, route, job):
        """The method, target and body. Without a job, the request is about all."""
        values = {each.name: each.example for each in route.parameters if each.location == "path"}
        query = {each.name: each.example for each in route.parameters if each.location == "query" and each.required}
        if "folder" in values:
            values["file"] = "job.js"
        if JOB in route.parameters:
            values["name"] = job
        if route.path.startswith("/job-schedules/{name}/{id}"):
            values["id"] = await self.schedule(job)
        elif route.name == "startRun":
            values["id"] = await trigger(self.clients.admin, job, {"NotBefore": int(time.time() + 3600) * 1000})
        elif route.name == "deleteOutput":
            values["id"] = await self.run(job, "Failed")
            await self.clients.admin.delete(f"/job/{job}/{values['id']}")
        elif RUN in route.parameters:
            values["id"] = await self.run(job, "Failed" if route.name in ("retryRun", "dismissRun") else "Running")
        if "time" in query:
            query["time"] = int(time.time() * 1000)
        if has_job_filter(route):
            query |= {"job": job} if job else {"from": 0} if route.method == "POST" else {}
        body = {
            "triggerRuns": [{"Name": job}],
            "addSchedule": YEARLY,
            "setSchedule": YEARLY,
            "limitQueue": {"Limit": 99},
            "reportArchive": {"Through": 1},
        }.get(route.name)
        if route.name == "retryMissing":
            await self.run(job, "Failed")
        if route.name == "dismissItem":
            body = {"Job": job, "Id": await self.run(job, "Failed")}
        target = f"{route.path.format(**values)}?{urlencode(query)}"
        return route.method, target, b"" if body is None else json.dumps(body).encode()


def has_job_filter(route):
    return any(each.name == "job" for each in route.parameters)
