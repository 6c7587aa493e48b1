"""A simulated service, and its `GET /jobs/overview`."""

from datetime import UTC, datetime
from urllib.parse import urlencode, urlsplit

from slimjobs.testing import Simulation
from tests.support.http_requests import request

MINUTE, HOUR, DAY = 60, 3600, 86_400
START = datetime(2030, 3, 29, tzinfo=UTC)
"""Two days later, at 01:00 UTC, the clocks of Paris go forward."""
ONCE = {"Command": ["work"], "BackoffLimit": 0}


def simulation(jobs, schedules=None, **more):
    declared = {job: [{"Schedule": expression}] for job, expression in (schedules or {}).items()}
    configuration = {"Configurations": {job: ONCE | fields for job, fields in jobs.items()}, "Schedules": declared}
    return Simulation(configuration | more, start=START, tokens={"admin": "admin"})


def ms(seconds):
    """The time so many seconds after the start."""
    return round((START.timestamp() + seconds) * 1000)


def call(sim, method, target, body=None):
    headers = {"Authorization": f"Bearer {sim.tokens['admin']}"}
    response = request(urlsplit(sim.url).port, method, target, body, headers=headers)
    assert response.status < 300, response.text
    return response


def trigger(sim, job, body=None):
    return call(sim, "POST", f"/job/{job}", body).json()["Id"]


def add_schedule(sim, job, expression, **fields):
    return call(sim, "POST", f"/job-schedules/{job}", {"Schedule": expression, **fields}).json()["Id"]


def overview(sim, period=None, **query):
    if period is not None:
        query |= {"from": ms(period[0]), "to": ms(period[1])}
    return call(sim, "GET", f"/jobs/overview?{urlencode(query)}").json()


def row(sim, job, period=None):
    return next(each for each in overview(sim, period)["Jobs"] if each["Name"] == job)


def lane(sim, job, period=None):
    """Each mark as its kind, its times in whole seconds after the start, and its count."""
    marks = row(sim, job, period)["Lane"]
    return [
        (each["Kind"], (each["From"] - ms(0)) // 1000, (each["To"] - ms(0)) // 1000, each["Count"]) for each in marks
    ]


def names(sim, **query):
    return [each["Name"] for each in overview(sim, **query)["Jobs"]]
