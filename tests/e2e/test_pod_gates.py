"""Pods get a gate by default, but only where it can be lifted. The node has the rights of its Role and no others."""

import json
from contextlib import contextmanager

import pytest
import yaml

from tests.core.node.notifications.support.receiver import receiver
from tests.e2e.support.manifests import NAMESPACE, SLIMFAAS_RULES, one, path_of
from tests.e2e.support.node_pods import ACCOUNT, pod_by_name
from tests.e2e.support.webhooks import stripped_gates
from tests.support.nodes import slimjobs
from tests.support.ports import LOOPBACK, free_port
from tests.support.processes import until

SECONDS = 120.0
NAME = "slimfaas-7"  # no such pod exists, so the node expects none of its volumes
JOB = {"Image": "none", "Command": ["true"], "NumberParallelJob": 5, "TtlSecondsAfterFinished": 600}
GATED, UNGATED = (True, "TerminatingOrFailed"), (False, "Failed")


class Scene:
    """The demonstration's namespace, with our Role at first."""

    def __init__(self, plane, objects, directory):
        self.plane, self.admin, self.directory = plane, plane.api("admin"), directory
        self.role = one(objects, "Role", ACCOUNT)
        self.peers = f"{NAME}={LOOPBACK}:{free_port()}"

    @contextmanager
    def serve(self, job=JOB, webhooks=None, **settings):
        configuration = {"Configurations": {"work": job}, "Webhooks": webhooks or {}}
        settings |= {"SlimFaas__JobsConfiguration": json.dumps(configuration), "SlimFaas__HttpPort": "0"}
        environment = {"SlimFaas__TrustedNetworks": "127.0.0.0/8", "SlimData__Peers": self.peers}
        with pod_by_name(self.plane, NAMESPACE, NAME, environment, self.directory, **settings) as self.node:
            yield self.node.ready()

    def set_rules(self, rules, *, may_patch):
        about = {"namespace": NAMESPACE, "verb": "patch", "resource": "pods"}
        review = {"spec": {"user": f"system:serviceaccount:{NAMESPACE}:{ACCOUNT}", "resourceAttributes": about}}
        path = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
        assert self.admin.request("PATCH", f"{path_of(self.role)}/{ACCOUNT}", {"rules": rules}).status == 200
        until(lambda: self.admin.post(path, review).body["status"]["allowed"] == may_patch, "the Role is in force")

    def succeed(self):
        """Run the job. Returns whether its Job had a gate, and its `podReplacementPolicy`."""
        run = self.node.trigger("work")
        self.node.until_status("work", run, "Succeeded")
        return self.gating(run)

    def gating(self, run):
        spec = self.admin.get(f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs/work-slimfaas-job-{run}").body["spec"]
        return "schedulingGates" in spec["template"]["spec"], spec["podReplacementPolicy"]

    def faults(self):
        return {each["Kind"]: each for each in self.node.get("/attention") if each["Severity"] == "Fault"}


@pytest.fixture
def scene(plane, demo, tmp_path):
    return Scene(plane, demo, tmp_path)


def test_our_role_gates_the_very_first_run(scene):
    with scene.serve():
        assert scene.succeed() == GATED
        assert scene.faults() == {}


def test_role_of_slimfaas_runs_jobs_and_the_rule_in_the_fault_completes_it(scene):
    scene.set_rules(SLIMFAAS_RULES, may_patch=False)
    with scene.serve() as node:
        fault = node.until(lambda: scene.faults().get("PodsNotGated"), "the fault needs no run")
        status = slimjobs("status", "--url", node.url)
        assert status.returncode == 1
        assert fault["Remedy"] in status.stdout
        assert scene.succeed() == UNGATED

        rule = yaml.safe_load(fault["Remedy"].partition(": ")[2])
        scene.set_rules([*SLIMFAAS_RULES, rule], may_patch=True)
        assert scene.succeed() == GATED
        node.until(lambda: scene.faults() == {}, "the fault ends")


@pytest.mark.release_check
def test_missing_right_is_sent_to_webhooks_and_ends_without_a_run(scene):
    scene.set_rules(SLIMFAAS_RULES, may_patch=False)
    with receiver() as ops, scene.serve(webhooks={"ops": {"Url": ops.url, "Faults": True}}) as node:
        [alert] = node.until(lambda: ops.requests, "the alert arrives", SECONDS)
        assert "resources: [pods], verbs: [patch]" in alert.body.decode()
        scene.set_rules(scene.role["rules"], may_patch=True)
        node.until(lambda: scene.faults() == {}, "the fault ends", SECONDS)


def test_setting_switches_off_the_gates_and_the_fault(scene):
    scene.set_rules(SLIMFAAS_RULES, may_patch=False)
    with scene.serve(SlimFaas__GatePods="false"):
        assert scene.succeed() == UNGATED
        assert scene.faults() == {}


def test_gated_run_says_that_it_waits_for_a_right_that_was_taken_away(scene, held):
    with scene.serve({**JOB, "Command": held.command('test -z "$1" || hold')}) as node:
        run = node.trigger("work", "held")
        held.ready()
        scene.set_rules(SLIMFAAS_RULES, may_patch=False)
        [pod] = scene.admin.get(f"/api/v1/namespaces/{NAMESPACE}/pods?labelSelector=job-name").body["items"]
        scene.admin.request("DELETE", f"/api/v1/namespaces/{NAMESPACE}/pods/{pod['metadata']['name']}")
        node.until(lambda: scene.faults().keys() == {"PodsNotGated", "Problem"}, "both faults begin", SECONDS)
        assert "cannot lift the scheduling gate" in scene.faults()["Problem"]["Text"]
        assert 'cannot patch resource "pods"' in node.row("work", run)["Why"][0]["Detail"]
        assert scene.succeed() == UNGATED

        scene.set_rules(scene.role["rules"], may_patch=True)
        held.release()
        node.until(lambda: node.row("work", run)["Status"] == "Succeeded", "its second pod runs", SECONDS)
        node.until(lambda: scene.faults() == {}, "both faults end", SECONDS)


def test_jobs_do_not_rely_on_a_gate_while_it_is_stripped(scene, held):
    with scene.serve({**JOB, "Command": held.command('test -z "$1" || hold')}) as node:
        with stripped_gates(scene.admin, NAMESPACE):
            run = node.trigger("work", "held")
            fault = node.until(lambda: scene.faults().get("PodsNotGated"), "the fault begins")
            assert "schedulingGates" in fault["Remedy"]
            node.until(lambda: scene.gating(run) == (True, "Failed"), "the running Job is changed")
            assert scene.succeed() == (True, "Failed")
        scene.succeed()
        node.until(lambda: scene.faults() == {}, "the fault ends")
        assert scene.succeed() == GATED


def test_gate_that_an_earlier_leader_has_lifted_is_no_fault(scene, held):
    job = {**JOB, "Command": held.command('test -z "$1" || hold')}
    with scene.serve(job) as node:
        run = node.trigger("work", "held")
        held.ready()
    with scene.serve(job) as node:
        assert scene.succeed() == GATED
        assert scene.gating(run) == GATED
        node.stop()
        assert node.logged("a pod of this Job has lost its scheduling gate") == []


def test_job_with_a_node_name_runs_without_a_gate(scene):
    [machine] = scene.admin.get("/api/v1/nodes").body["items"]
    with scene.serve({**JOB, "PodTemplate": {"spec": {"nodeName": machine["metadata"]["name"]}}}):
        assert scene.succeed() == UNGATED
        assert scene.faults() == {}
