"""A pod that could start without the leader's choice is a fault, and Jobs then stop relying on their gate."""

import copy

import pytest
import trio

from slimjobs.core import ports
from slimjobs.core.orchestrators.kubernetes.api_server.rights import ACCESS_REVIEWS_PATH
from slimjobs.core.orchestrators.kubernetes.objects import GATE
from slimjobs.core.orchestrators.kubernetes.runs import stripped_gates
from slimjobs.core.orchestrators.kubernetes.status.ownership import Ownership
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.runs import RunId, job_object_name, run_id_text
from tests.core.orchestrators.kubernetes.support.clients import jobs_of
from tests.core.orchestrators.kubernetes.support.objects import CLUSTER, NAME, RUN, UID, job_json, pod_json
from tests.support.api_server import JOBS, PODS, SECONDS, ApiServer, CannedResponse, listing, refused

GATES = {"schedulingGates": [{"name": GATE}]}
FALLBACK = {"metadata": {"uid": UID}, "spec": {"podReplacementPolicy": "Failed"}}
OTHER_RUN = RunId(b"9876543210")


def job(policy="TerminatingOrFailed", pod_spec=GATES):
    written = job_json(active=1)
    written["spec"] |= {"podReplacementPolicy": policy, "template": {"spec": pod_spec}}
    return written


def pod(phase="Pending", deleted=None, **spec):
    written = pod_json(phase, deleted=deleted)
    written["spec"] |= spec
    return written


def other_run(name, pod_spec=GATES):
    """The Job and the pod of another run of this job."""
    written = copy.deepcopy(job()), pod(**pod_spec)
    object_name = job_object_name(name, OTHER_RUN)
    owner = {"batch.kubernetes.io/controller-uid": "other", "batch.kubernetes.io/job-name": object_name}
    for each in written:
        each["metadata"] |= {"name": object_name, "uid": "other"}
        each["metadata"]["labels"] |= {"slimfaas-job-element-id": run_id_text(OTHER_RUN), **owner}
    return written


class Scene:
    """A leader's watch. `chosen` has each active run, with the pod that the log has chosen."""

    def __init__(self):
        self.api = ApiServer()
        self.api.responses["POST", ACCESS_REVIEWS_PATH] = CannedResponse(201, {"status": {"allowed": True}})
        self.api.responses["POST", JOBS] = CannedResponse(201, job())
        self.api.responses["PATCH", f"{JOBS}/{NAME}"] = CannedResponse(200, job("Failed"))
        self.chosen = {RUN: "", OTHER_RUN: ""}
        self.cluster = CLUSTER
        self.definitions = {RUN: "fibonacci", OTHER_RUN: "other"}
        self.declared = {"fibonacci", "other"}
        self.faults = ()

    def ownership(self):
        return Ownership(
            self.cluster,
            chosen_pod=self.chosen.get,
            definition_of=self.definitions.get,
            is_declared=self.declared.__contains__,
        )

    async def lead(self, jobs, pods=()):
        self.api.responses["GET", JOBS] = listing(*jobs)
        self.api.responses["GET", PODS] = listing(*pods)
        self.watch = self.jobs.observe()
        await anext(self.watch)
        assert isinstance(await anext(self.watch), ports.Listed)

    async def see(self, path, written):
        await self.api.send_events(path, "ADDED", written)
        assert isinstance(await anext(self.watch), ports.Changed)

    async def new_job(self):
        """Whether a new Job has a gate, and its `podReplacementPolicy`."""
        wanted = ports.Job(NAME, CLUSTER, RUN, "fib", "", Definition(image="a", backoff_limit=1), gates_pods=True)
        assert isinstance(await self.jobs.carry_out(ports.Create(wanted)), ports.Created)
        spec = [request.body for request in self.api.requests if request.body and request.path == JOBS][-1]["spec"]
        return "schedulingGates" in spec["template"]["spec"], spec["podReplacementPolicy"]

    @property
    def patches(self):
        return [request.body for request in self.api.requests if request.method == "PATCH"]


async def until(condition):
    while not condition():  # noqa: ASYNC110 (the mock server has threads)
        await trio.sleep(0.01)


@pytest.fixture
async def scene(tmp_path, monkeypatch):
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    made = Scene()
    async with jobs_of(made.api, tmp_path, made.ownership) as made.jobs:
        made.jobs.stripped_gates.report_to(lambda faults: setattr(made, "faults", faults))
        with trio.fail_after(SECONDS):
            yield made


async def test_pod_without_its_gate_changes_its_own_job_and_later_ones(scene):
    await scene.lead([job()])
    await scene.see(PODS, pod("Running"))
    assert [each.kind for each in scene.faults] == ["PodsNotGated"]
    assert await scene.new_job() == (True, "Failed")
    await until(lambda: scene.patches)
    assert scene.patches == [FALLBACK]


@pytest.mark.parametrize(
    ("listed", "chosen"),
    [
        pytest.param(job(), "", id="first pod"),
        pytest.param(job(), "earlier-pod", id="later pod"),
        pytest.param(job("Failed"), "", id="Job without retries"),
        pytest.param(job(pod_spec={}), "", id="Job that has lost its gate too"),
    ],
)
async def test_new_leader_finds_a_pod_that_nobody_has_chosen(scene, listed, chosen):
    scene.chosen[RUN] = chosen
    await scene.lead([listed], [pod()])
    assert [each.kind for each in scene.faults] == ["PodsNotGated"]


async def test_pod_that_is_reported_before_its_job_is_judged_with_it(scene):
    other_job, other_pod = other_run("other")
    await scene.lead([other_job])
    await scene.api.send_events(PODS, "ADDED", pod())
    await scene.see(PODS, other_pod)
    await scene.see(JOBS, job())
    assert [each.kind for each in scene.faults] == ["PodsNotGated"]


@pytest.mark.parametrize(
    ("listed_job", "listed_pod", "chosen"),
    [
        pytest.param(job(), pod(**GATES), {RUN: ""}, id="gated"),
        pytest.param(job(), pod("Running"), {RUN: "pod-1"}, id="lifted by an earlier leader"),
        pytest.param(job(), pod("Failed"), {RUN: "pod-2"}, id="earlier attempt"),
        pytest.param(job(), pod(deleted=(5, 0)), {RUN: "pod-2"}, id="deleted without a machine"),
        pytest.param(job(), pod("Running"), {}, id="ended run"),
        pytest.param(job("Failed", {"nodeName": "m1"}), pod(nodeName="m1"), {RUN: ""}, id="nodeName"),
    ],
)
async def test_no_fault_for_a_pod_that_needs_no_gate_any_more(scene, listed_job, listed_pod, chosen):
    scene.chosen = chosen
    await scene.lead([listed_job], [listed_pod])
    assert scene.faults == ()
    assert await scene.new_job() == (True, "TerminatingOrFailed")


async def test_no_fault_for_a_pod_of_the_cluster_before_a_restore(scene):
    scene.cluster = "restored"
    await scene.lead([job()], [pod("Running")])
    assert scene.faults == ()


async def test_no_fault_on_a_former_leader_that_sees_its_successor_lift_a_gate(scene):
    await scene.lead([job()], [pod(**GATES)])
    await scene.see(PODS, pod("Running"))
    assert scene.faults == ()


@pytest.mark.parametrize(("name", "policy"), [("fibonacci", "TerminatingOrFailed"), ("other", "Failed")])
async def test_fault_ends_only_with_a_gated_pod_of_the_same_job(scene, name, policy):
    await scene.lead([job()], [pod()])
    scene.definitions[OTHER_RUN] = name
    other_job, other_pod = other_run(name)
    await scene.see(JOBS, other_job)
    await scene.see(PODS, other_pod)
    assert bool(scene.faults) == (policy == "Failed")
    assert await scene.new_job() == (True, policy)


async def test_fault_stays_until_every_affected_job_has_kept_its_gate(scene):
    other_job, stripped_pod = other_run("other", pod_spec={})
    await scene.lead([job(), other_job], [pod(), stripped_pod])
    _, gated_pod = other_run("other")
    gated_pod["metadata"] |= {"name": "next", "uid": "next"}
    await scene.see(PODS, gated_pod)
    assert scene.faults
    assert await scene.new_job() == (True, "Failed")


async def test_fault_of_a_removed_job_ends_with_the_next_pod_of_another(scene):
    await scene.lead([job()], [pod()])
    scene.declared.remove("fibonacci")
    other_job, other_pod = other_run("other")
    await scene.see(JOBS, other_job)
    await scene.see(PODS, other_pod)
    assert scene.faults == ()


async def test_node_that_stops_leading_drops_its_fault(scene):
    await scene.lead([job()], [pod()])
    assert scene.faults
    del scene.watch
    await until(lambda: scene.faults == ())


async def test_change_of_the_job_is_repeated_while_the_api_server_fails(scene, monkeypatch):
    monkeypatch.setattr(stripped_gates, "RETRY_SECONDS", 0.01)
    scene.api.responses["PATCH", f"{JOBS}/{NAME}"] = refused(503, "ServiceUnavailable", "starting")
    await scene.lead([job()], [pod()])
    await until(lambda: len(scene.patches) > 1)
    assert scene.patches[:2] == [FALLBACK, FALLBACK]
