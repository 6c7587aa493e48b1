"""Definitions for the browser tests, and what the REST API says about their runs."""

SLEEPS = {"Command": ["/bin/sh", "-c", 'echo "started $*"; exec sleep 1000', "sh"]}
SUCCEEDS = {"Command": ["/bin/echo"], "TtlSecondsAfterFinished": 600}
FAILS = {"Command": ["/bin/sh", "-c", "echo broken; exit 3"], "BackoffLimit": 0, "TtlSecondsAfterFinished": 600}
WAITS = {"Command": ["/bin/true"], "DependsOn": ["nobody"]}


def get(served, path):
    return served.client.request("GET", path).body


def post(served, path, body=None):
    return served.client.request("POST", path, body).body


def runs_of(served, job):
    """The runs of a job in the history, the latest first."""
    return get(served, f"/runs?job={job}&limit=1000")


def ended(served, job, *arguments):
    """The id of a new run that has ended."""
    return post(served, f"/job/{job}?wait=30", {"Args": list(arguments)})["Id"]
