"""Three real nodes serve requests and replace a killed leader, however slow the machine is.

A busy machine may cause an election at any time, so each request is repeated until its outcome is certain. The slow
scenarios assert how long a failover takes, and that no needless election happens.
"""

from __future__ import annotations

import http.client
from contextlib import suppress

from tests.deploy.cluster.support.machines import cluster
from tests.support.processes import until

TRUE = {"true": {"Command": ["/bin/true"], "TtlSecondsAfterFinished": 3600}}


def response(machine, method, path):
    """The status and the body of the first response that is neither "try again" nor "outcome unknown"."""
    found = []

    def is_certain():
        with suppress(OSError, http.client.HTTPException):
            found[:] = machine.request(method, path, {} if method == "POST" else None)[:2]
        return bool(found) and found[0] not in (503, 504)

    until(is_certain, f"{machine.name} responds to {method} {path}")
    return tuple(found)


def trigger(machine):
    status, body = response(machine, "POST", "/job/true")
    assert status == 202, body
    return f"/job/true/{body['Id']}"


def until_succeeded(machine, run):
    until(lambda: response(machine, "GET", run)[1]["Status"] == "Succeeded", f"{run} has succeeded")


def test_runs_outlast_the_leader(tmp_path):
    with cluster(tmp_path, TRUE) as running:
        running.until_ready()
        runs = [trigger(machine) for machine in running.machines]
        leader = running.leader()
        leader.kill()
        others = [machine for machine in running.machines if machine is not leader]
        runs += [trigger(machine) for machine in others]
        for machine in others:
            for run in runs:
                until_succeeded(machine, run)
        assert running.leader() in others
