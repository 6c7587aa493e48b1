"""A Job gets a gate only if an access review allows the node to lift it."""

import json

import pytest
import trio

from slimjobs.core import ports
from slimjobs.core.orchestrators.kubernetes.api_server.api import ApiResponse, NoResponse
from slimjobs.core.orchestrators.kubernetes.api_server.rights import ACCESS_REVIEWS_PATH
from slimjobs.core.orchestrators.kubernetes.runs.jobs import open_jobs
from slimjobs.core.orchestrators.kubernetes.runs.patch_right import REVIEW_INTERVAL_SECONDS
from slimjobs.eventlog.events.definitions import Definition
from tests.core.orchestrators.kubernetes.support.objects import CLUSTER, NAME, RUN, UID, job_json

YES = ApiResponse(201, b'{"status": {"allowed": true}}')
NO = ApiResponse(201, b'{"status": {"allowed": false}}')
FORBIDDEN = ApiResponse(403, b'{"message": "it is forbidden"}')
FAILURES = {
    "forbidden": FORBIDDEN,
    "server error": ApiResponse(500, b""),
    "unreadable": ApiResponse(200, b"<html>"),
    "no status": ApiResponse(201, b"{}"),
    "no response": NoResponse("the connection was refused"),
}
GATED, UNGATED = (True, "TerminatingOrFailed"), (False, "Failed")


class Scene:
    """Stands in for the API client. Reviews get the `answers` in order, and the last one is repeated."""

    def __init__(self):
        self.answers, self.reviews, self.created, self.faults = [YES], [], [], ()

    async def call(self, method, path, body=None, **_):
        await trio.sleep(0.01)
        if method == "PATCH":
            return FORBIDDEN
        if path != ACCESS_REVIEWS_PATH:
            self.created.append(body["spec"])
            return ApiResponse(201, json.dumps(job_json()).encode())
        self.reviews.append(body["spec"]["resourceAttributes"])
        answer = self.answers.pop(0) if len(self.answers) > 1 else self.answers[0]
        if isinstance(answer, NoResponse):
            raise answer
        return answer

    async def start(self, *answers):
        """Start to review, as a node does, and wait for the first answer."""
        self.answers = [*answers]
        self.nursery.start_soon(self.jobs.patch_right.review_forever, lambda faults: setattr(self, "faults", faults))
        await trio.sleep(1)

    async def create(self, *, gates_pods=True):
        """Whether a new Job has a gate, and its `podReplacementPolicy`."""
        job = ports.Job(NAME, CLUSTER, RUN, "fib", "", Definition(image="a", backoff_limit=1), gates_pods=gates_pods)
        assert isinstance(await self.jobs.carry_out(ports.Create(job)), ports.Created)
        return "schedulingGates" in self.created[-1]["template"]["spec"], self.created[-1]["podReplacementPolicy"]


@pytest.fixture
async def scene(nursery):
    made = Scene()
    async with open_jobs(made, "demo") as made.jobs:
        made.nursery = nursery
        yield made


async def test_one_review_serves_all_jobs_while_the_right_is_granted(autojump_clock, scene):
    await scene.start(YES)
    assert [await scene.create(), await scene.create()] == [GATED, GATED]
    assert scene.reviews == [{"namespace": "demo", "verb": "patch", "group": "", "resource": "pods"}]
    assert scene.faults == ()


@pytest.mark.parametrize(("answer", "expected"), [(YES, GATED), (NO, UNGATED)])
async def test_creation_before_the_first_answer_asks_by_itself(autojump_clock, scene, answer, expected):
    scene.answers = [answer]
    assert await scene.create() == expected


async def test_nothing_is_asked_for_a_job_that_is_not_to_be_gated(autojump_clock, scene):
    assert await scene.create(gates_pods=False) == UNGATED
    assert scene.reviews == []


async def test_fault_names_the_rule_and_follows_the_right_without_any_run(autojump_clock, scene):
    await scene.start(NO, YES, NO)
    [fault] = scene.faults
    assert fault.is_fault
    assert fault.remedy.endswith('{apiGroups: [""], resources: [pods], verbs: [patch]}')
    await trio.sleep(REVIEW_INTERVAL_SECONDS)
    assert scene.faults == ()
    await trio.sleep(REVIEW_INTERVAL_SECONDS)
    assert scene.faults == (fault,)
    assert await scene.create() == UNGATED


async def test_denial_of_a_starting_api_server_costs_no_job_its_gate(autojump_clock, scene):
    await scene.start(NO, YES)
    assert await scene.create() == GATED
    assert scene.faults == ()


async def test_refused_lift_stops_further_gates_at_once(autojump_clock, scene):
    await scene.start(YES, NO)
    outcome = await scene.jobs.carry_out(ports.LiftGate(RUN, NAME, UID, "pod", "pod-uid"))
    assert outcome == ports.Unavailable("cannot lift the scheduling gate: it is forbidden")
    assert [each.kind for each in scene.faults] == ["PodsNotGated"]
    assert await scene.create() == UNGATED


@pytest.mark.parametrize("failure", FAILURES.values(), ids=FAILURES)
@pytest.mark.parametrize(("answer", "expected"), [(YES, GATED), (NO, UNGATED)])
async def test_failed_review_leaves_the_last_answer_in_force(autojump_clock, scene, answer, expected, failure):
    await scene.start(answer, failure)
    faults = scene.faults
    await trio.sleep(3 * REVIEW_INTERVAL_SECONDS)
    assert await scene.create() == expected
    assert scene.faults == faults


@pytest.mark.parametrize("failure", FAILURES.values(), ids=FAILURES)
async def test_creation_waits_out_a_brief_failure_of_the_first_review(autojump_clock, scene, failure):
    await scene.start(failure, failure, failure, YES)
    assert scene.faults == ()
    assert await scene.create() == GATED


async def test_runs_go_on_with_a_fault_if_no_review_is_ever_answered(autojump_clock, scene):
    await scene.start(FORBIDDEN)
    assert await scene.create() == UNGATED
    [fault] = scene.faults
    assert fault.text.endswith("it is forbidden")
    assert "SelfSubjectAccessReviews" in fault.remedy
    before = len(scene.reviews)
    assert await scene.create() == UNGATED
    assert len(scene.reviews) == before + 1, "only the first run waits"
    scene.answers = [YES]
    assert await scene.create() == GATED
    assert scene.faults == ()
