"""The specification's StatefulSet, which mounts no volume, loses its log. The node has only the rights of our Role."""

from datetime import UTC, datetime, timedelta

import pytest

from slimjobs.core.orchestrators.kubernetes.objects import MAX_TTL_SECONDS
from tests.e2e.support.manifests import DEMO, NAMESPACE, PRINTED, apply, built, one, read
from tests.e2e.support.namespaces import await_account, remove_namespace
from tests.e2e.support.node_pods import only_pod
from tests.support.nodes import configuration, slimjobs
from tests.support.processes import until

JOBS = f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs"


@pytest.fixture
def start(plane, admin, tmp_path, held):
    """Starts the pod with the named directory. A run of `wait` is held at the step in its argument."""
    ours = built(DEMO)
    apply(admin, read(PRINTED))
    apply(admin, [one(ours, kind, "slimfaas") for kind in ("ServiceAccount", "Role", "RoleBinding")])
    await_account(admin, NAMESPACE)
    command = held.command('hold "$1"')
    jobs = configuration({"wait": {"Image": "none", "Command": command, "NumberParallelJob": 1}})
    environment = {"SlimFaas__JobsConfiguration": jobs, "SlimFaas__HttpPort": "0"}
    environment["SlimFaas__TrustedNetworks"] = "127.0.0.0/8"
    yield lambda name, **settings: only_pod(plane, NAMESPACE, environment, tmp_path / name, **settings)
    remove_namespace(admin, NAMESPACE)


@pytest.mark.parametrize("recovered", [False, True], ids=["lost", "recovered"])
def test_successor_handles_only_predecessor_jobs(start, admin, tmp_path, held, recovered):
    def path(run):
        return f"{JOBS}/wait-slimfaas-job-{run}"

    def job(run):
        return admin.get(path(run)).body

    def run_until_lost(name, **settings):
        with start(name, **settings) as node:
            run = node.trigger("wait", name)
            node.until_status("wait", run, "Running")
        return run

    def finish(name, run, hours_ago):
        held.release(name)
        until(lambda: "completionTime" in job(run)["status"], "the Job is complete", pause=0.1)
        backdate(run, hours_ago)

    def backdate(run, hours):
        at = (datetime.now(UTC) - timedelta(hours=hours)).strftime("%Y-%m-%dT%H:%M:%SZ")
        conditions = [each | {"lastTransitionTime": at} for each in job(run)["status"]["conditions"]]
        assert admin.request("PATCH", f"{path(run)}/status", {"status": {"conditions": conditions}}).status == 200

    neighbour = run_until_lost("neighbour", SlimFaas__Installation="another")
    abandoned = run_until_lost("first")
    finish("first", abandoned, hours_ago=2)
    running = run_until_lost("second")
    assert job(running)["metadata"]["labels"]["slimfaas-installation"] == "slimfaas"

    if recovered:
        directory = str(tmp_path / "second" / "database")
        done = slimjobs("cluster", "recover", "--name", "slimfaas-0", "--yes", SlimData__Directory=directory)
        assert done.returncode == 0, done.stderr
    with start("second" if recovered else "third") as node:

        def problems():
            return node.get("/jobs/status")["Problems"]

        def cap_reasons():
            return [why["Detail"] for why in node.row("wait", waiting)["Why"] if why["Kind"] == "Cap"]

        held.release("waiting")
        waiting = node.trigger("wait", "waiting")
        until(lambda: any("before the log was lost" in each for each in cap_reasons()), "the run waits for the slot")
        clusters = [job(run)["metadata"]["labels"]["slimfaas-cluster"] for run in (running, abandoned)]
        until(lambda: [each.rpartition("=")[2] for each in problems()] == clusters, "both predecessors are listed")
        until(lambda: job(abandoned)["spec"]["ttlSecondsAfterFinished"] == 24 * 3600, "the abandoned Job has a TTL")
        assert admin.get(path(waiting)).status == 404

        finish("second", running, hours_ago=0)
        node.until_status("wait", waiting, "Succeeded")
        assert job(neighbour)["status"]["active"] == 1
        assert {job(run)["spec"]["ttlSecondsAfterFinished"] for run in (running, neighbour)} == {MAX_TTL_SECONDS}
        backdate(abandoned, hours=25)
        until(lambda: admin.get(path(abandoned)).status == 404, "Kubernetes has removed the abandoned Job")
    held.release("neighbour")
