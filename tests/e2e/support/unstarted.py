"""Jobs that cannot start on Kubernetes, and what a node says about them."""

from tests.deploy.cli.support.commands import slimjobs_in_process

JOB = {"Image": "busybox:1", "Command": ["true"], "TtlSecondsAfterFinished": 36000}


def with_pod(**spec):
    return {**JOB, "PodTemplate": {"spec": spec}}


def why(served, job, run):
    return " ".join(each["Detail"] for each in served.row(job, run)["Why"])


def blocked(served):
    """The faults `RunBlocked`, by job."""
    return {each["Job"]: each for each in served.get("/attention") if each["Kind"] == "RunBlocked"}


def status_of(served):
    return slimjobs_in_process("status", "--url", served.url)
