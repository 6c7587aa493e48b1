"""Which changes of a job give the remedy to a run that waits for its image or for room, and which raise nothing."""

import json

import pytest
from msgspec.structs import replace

from slimjobs.eventlog.events.definitions import EnvironmentVariable, Overrides, Resources, Visibility
from slimjobs.eventlog.events.runs import run_id_text
from tests.core.machine.support.alert_scene import summaries
from tests.core.machine.support.pod_scene import NO_IMAGE, NO_MACHINE, NO_ROOM, PULLING, PodScene
from tests.core.machine.support.work_scene import JOB, MINUTE

BLOCKED = ("RunBlocked", "dump")


def with_pod(**spec):
    return {"pod_template": json.dumps({"spec": spec}).encode()}


SMALLER = {"resources": Resources(requests={"memory": "512Mi"})}
WRONG = replace(JOB, image="dump:typo", images_whitelist=("dump:*",), resources=Resources(requests={"memory": "512Gi"}))
DEPLOYMENT = {
    "image": "dump:2",
    "args": ("new",),
    "environments": (EnvironmentVariable("A", "b"),),
    **with_pod(volumes=[{"name": "a", "configMap": {"name": "a-2"}}], containers=[{"name": "a"}, {"image": "proxy:2"}]),
}


def corrected(status, changes, after=0, job=WRONG, **trigger):
    """A scene in which the job has changed while one run waits in its slot, and another in the queue."""
    scene = PodScene(jobs={"dump": job})
    holder, queued = scene.show(scene.trigger(**trigger), status), scene.trigger()
    scene.wait(after)
    scene.jobs["dump"] = replace(job, **changes)
    scene.declare(scene.schedules)
    return scene, f"for run in {run_id_text(queued)} {run_id_text(holder)}; do slimjobs cancel"


@pytest.mark.parametrize("status", [NO_MACHINE, NO_ROOM], ids=["machine", "quota"])
def test_run_without_room_for_its_old_requests_is_a_notice_and_after_15_minutes_a_fault(status):
    scene, commands = corrected(status, SMALLER, after=20 * MINUTE)
    assert scene.wait(15 * MINUTE - 5) == []
    [notice] = scene.entries()
    assert (notice.kind, notice.is_fault) == ("RunBlocked", False)
    assert commands in notice.remedy
    [alert] = scene.wait(20)
    assert alert.summary == {"Began": [BLOCKED]}
    assert "cancel" not in alert.message.text
    [fault] = scene.entries()
    assert fault.is_fault
    assert commands in fault.remedy
    scene.outage(5)
    assert scene.faults() == [BLOCKED]
    scene.succeed(scene.start(scene.active()[0]))
    assert summaries(scene.wait(2 * MINUTE)) == [{"Ended": [BLOCKED]}]


@pytest.mark.parametrize(
    "changes",
    [
        with_pod(nodeSelector={"disk": "ssd"}),
        with_pod(volumes=None, containers=[{"resources": {"requests": {"cpu": "1"}, "limits": None}}]),
        with_pod(tolerations=[{"key": "gpu"}]),
        with_pod(initContainers=[{"resources": {"limits": {"cpu": "1"}}}]),
        with_pod(volumes=[{"name": "a", "persistentVolumeClaim": {"claimName": "b"}}]),
    ],
)
def test_other_placement_gets_the_remedy(changes):
    scene, commands = corrected(NO_MACHINE, changes)
    assert commands in scene.entries()[0].remedy


@pytest.mark.parametrize(
    ("status", "changes"),
    [
        (NO_MACHINE, DEPLOYMENT),
        (NO_MACHINE, {"resources": Resources(requests={"memory": "512Gi"}, limits={"memory": "1Ti"})}),
        (NO_MACHINE, with_pod(volumes=7)),
        (PULLING, SMALLER),
    ],
    ids=["deployment", "limit", "invalid", "placed"],
)
def test_other_change_raises_nothing(status, changes):
    private = replace(WRONG, visibility=Visibility.PRIVATE)
    scene, _ = corrected(status, changes, job=private, overrides=Overrides(**SMALLER))
    assert scene.wait(20 * MINUTE) == []
    assert scene.entries() == ()


def test_requests_of_an_external_caller_raise_nothing():
    public = replace(WRONG, visibility=Visibility.PUBLIC, allowed_overrides=("Resources",))
    scene, _ = corrected(NO_MACHINE, SMALLER, job=public, overrides=Overrides(**SMALLER), internal=False)
    assert scene.entries() == ()


@pytest.mark.parametrize("changes", [{"image": "dump:1"}, with_pod(imagePullSecrets=[{"name": "a"}])])
def test_failed_pull_gets_the_remedy_after_the_image_is_corrected(changes):
    scene, commands = corrected(NO_IMAGE, changes)
    [entry] = scene.entries()
    assert entry.kind == "ImageNotPulled"
    assert commands in entry.remedy
    [alert] = scene.wait(2 * MINUTE)
    assert "cancel" not in alert.message.text


@pytest.mark.parametrize(("changes", "overrides"), [(SMALLER, Overrides()), (DEPLOYMENT, Overrides(image="dump:no"))])
def test_failed_pull_gets_no_remedy_that_would_pull_the_same_image(changes, overrides):
    scene, _ = corrected(NO_IMAGE, changes, overrides=overrides)
    assert scene.entries()[0].remedy.startswith("slimjobs show ")
