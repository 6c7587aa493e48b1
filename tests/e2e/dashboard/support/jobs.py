"""Definitions for the browser tests, and what the REST API says about their runs."""

from tests.support import stall
from tests.support.jobs import ENDLESS
from tests.timing import HANG_SECONDS

SLEEPS = {"Command": ["/bin/sh", "-c", f'echo "started $*"; {ENDLESS[-1]}', "sh"]}
SUCCEEDS = {"Command": ["/bin/echo"], "TtlSecondsAfterFinished": 600}
FAILS = {"Command": ["/bin/sh", "-c", "echo broken; exit 3"], "BackoffLimit": 0, "TtlSecondsAfterFinished": 600}
WAITS = {"Command": ["/bin/true"], "DependsOn": ["nobody"]}


def post(served, path, body=None):
    response = served.request("POST", path, body)
    assert response.status < 300, response
    return response.body


def runs_of(served, job):
    """The runs of a job in the history, the latest first."""
    return served.get(f"/runs?job={job}&limit=1000")


@stall.pause_after()
def ended(served, job, *arguments, **options):
    """The id of a new run that has ended, and may have expired already."""
    run = served.trigger(job, *arguments, **options)
    served.client.wait(f"{job}/{run}", timeout=HANG_SECONDS)
    return run
