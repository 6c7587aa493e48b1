"""Jobs on a real control plane, through the port: every effect, every phase, and the faults between them."""

from __future__ import annotations

import itertools
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any, Final

import msgspec
import pytest
import trio

from slimjobs.core.orchestrators.kubernetes.objects import MAX_TTL_SECONDS
from slimjobs.core.orchestrators.ports import (
    Accepted,
    AlreadyExists,
    Create,
    Delete,
    Expire,
    GiveUp,
    Listed,
    Missing,
    OutputMissing,
    OutputUnavailable,
    Phase,
    Rejected,
    Release,
    Unavailable,
    Unobserved,
)
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, RestartPolicy
from slimjobs.eventlog.events.runs import run_id_text
from tests.cluster.control_plane import ControlPlane
from tests.deploy.support.nodes import until
from tests.e2e.support.kubernetes_jobs import World, jobs_in, shell, world_of
from tests.e2e.support.webhooks import silent_webhook

NO_UID: Final = "00000000-0000-0000-0000-000000000000"
BACKGROUND: Final = {"apiVersion": "v1", "kind": "DeleteOptions", "propagationPolicy": "Background"}
FOREGROUND: Final = {"apiVersion": "v1", "kind": "DeleteOptions", "propagationPolicy": "Foreground"}


@pytest.fixture
async def world(plane: ControlPlane, tmp_path: Path) -> AsyncIterator[World]:
    async with world_of(plane, tmp_path) as running:
        yield running


# From creation to the end ---------------------------------------------------------------------------------------------


async def test_a_job_is_created_suspended_released_and_collected_when_its_end_is_known(world: World) -> None:
    job = await world.create(shell("echo done"))
    assert job.phase is Phase.SUSPENDED
    await world.phase(job, Phase.SUSPENDED)
    assert (await world.object(job))["spec"]["ttlSecondsAfterFinished"] == MAX_TTL_SECONDS
    assert await world.pods(job) == []
    for _ in range(2):
        assert await world.jobs.carry_out(Release(job.run, job.name, job.uid)) == Accepted()
    ended = await world.phase(job, Phase.SUCCEEDED)
    (attempt,) = ended.attempts
    assert (attempt.number, attempt.exit_code, attempt.reason) == (1, 0, "Completed")
    assert await world.output(job) == b"done\n"
    for _ in range(2):
        assert await world.jobs.carry_out(Expire(job.run, job.name, job.uid, 1)) == Accepted()
    gone = await world.vanishes(job)
    assert (gone.phase, gone.attempts) == (Phase.SUCCEEDED, ended.attempts)
    with pytest.raises(OutputMissing, match=f"{job.name} is gone, and so is its output"):
        await world.output(job)


async def test_a_run_takes_three_writes_and_nobody_polls(world: World) -> None:
    await trio.to_thread.run_sync(until, lambda: world.requests["watch", "events"] > 1, "all watches have begun")
    before = world.requests
    job = await world.start(shell("true"))
    await world.phase(job, Phase.SUCCEEDED)
    await world.jobs.carry_out(Expire(job.run, job.name, job.uid, 0))
    await world.vanishes(job)
    assert world.requests - before == {("create", "jobs"): 1, ("patch", "jobs"): 2}


async def test_success_is_told_before_the_job_says_so(world: World) -> None:
    job = await world.start(shell("true"))
    await world.phase(job, Phase.SUCCEEDED)
    conditions = (await world.object(job))["status"].get("conditions", ())
    assert "Complete" not in {condition["type"] for condition in conditions}


async def test_nobody_keeps_track_of_the_fields_of_a_released_job(world: World) -> None:
    job = await world.create(shell("true"))
    assert (await world.object(job))["metadata"]["managedFields"]
    assert await world.jobs.carry_out(Release(job.run, job.name, job.uid)) == Accepted()
    await world.phase(job, Phase.SUCCEEDED)
    assert "managedFields" not in (await world.object(job))["metadata"]


async def test_a_name_is_taken_once_by_whomever(world: World) -> None:
    asked = world.job(shell("true"))
    first = await world.jobs.carry_out(Create(asked))
    again = await world.jobs.carry_out(Create(asked))
    assert isinstance(again, AlreadyExists)
    assert told_uid(again) == told_uid(first)

    foreign = world.job(shell("true"))
    template = {"spec": {"restartPolicy": "Never", "containers": [{"name": "a", "image": "a"}]}}
    spec = {"suspend": True, "template": template}
    await world.admin("POST", world.path, {"metadata": {"name": foreign.name}, "spec": spec})
    assert await world.jobs.carry_out(Create(foreign)) == Unavailable(
        f"{foreign.name} already exists and belongs to somebody else"
    )


async def test_a_name_is_taken_until_what_has_it_is_gone(world: World) -> None:
    asked = world.job(shell("true"))
    job = told_job(await world.jobs.carry_out(Create(asked)))
    await hold(world, f"{world.path}/{job.name}")
    assert await world.jobs.carry_out(Delete(job.run, job.name, job.uid)) == Accepted()
    taken = await world.jobs.carry_out(Create(asked))
    assert isinstance(taken, AlreadyExists)
    assert (taken.job.uid, taken.job.ending) == (job.uid, True)
    await let_go(world, f"{world.path}/{job.name}")
    await world.vanishes(job)
    assert told_uid(await world.jobs.carry_out(Create(asked))) != job.uid


async def test_a_container_gets_what_its_definition_says_and_who_it_is(world: World) -> None:
    await world.admin("POST", "secrets", {"metadata": {"name": "s"}, "stringData": {"k": "hidden"}})
    reference = msgspec.json.encode({"secretKeyRef": {"name": "s", "key": "k"}})
    variables = (EnvironmentVariable("A", "1"), EnvironmentVariable("SECRET", value_from=reference))
    template = {"spec": {"terminationGracePeriodSeconds": 1, "containers": [{"name": "own", "image": "other"}]}}
    definition = shell(
        'echo "$0 $A $SECRET $SLIMFAAS_JOB_ID $SLIMFAAS_JOB_PATH"',
        args=("arg",),
        environments=variables,
        pod_template=msgspec.json.encode(template),
    )
    job = await world.start(definition)
    await world.phase(job, Phase.SUCCEEDED)
    assert await world.output(job) == f"arg 1 hidden {run_id_text(job.run)} a/path\n".encode()
    (pod,) = await world.pods(job)
    (container,) = pod["spec"]["containers"]
    assert (container["name"], container["image"]) == ("own", "none")
    assert container["securityContext"] == {"allowPrivilegeEscalation": False}


async def test_what_can_never_be_is_refused_for_good_in_the_api_servers_words(world: World) -> None:
    no_image = await world.jobs.carry_out(Create(world.job(Definition())))
    assert isinstance(no_image, Rejected)
    assert "spec.template.spec.containers[0].image: Required value" in no_image.detail
    no_template = await world.jobs.carry_out(Create(world.job(Definition(pod_template=b'{"spec": 1}'))))
    assert no_template == Rejected("PodTemplate.spec: Expected `object`, got `int`")
    unreadable = Definition(image="a", pod_template=b'{"spec": {"hostNetwork": "no"}}')
    assert isinstance(await world.jobs.carry_out(Create(world.job(unreadable))), Rejected)


async def test_a_job_that_is_too_large_to_be_kept_is_refused_for_that_reason(world: World) -> None:
    variables = tuple(EnvironmentVariable(f"V{number}", "x" * 100_000) for number in range(16))
    too_large = await world.jobs.carry_out(Create(world.job(shell("true", environments=variables))))
    assert isinstance(too_large, Rejected)
    assert too_large.detail.startswith("its Job is too large: it has 1564 KiB, and Kubernetes allows 1536 KiB")


# Uids -----------------------------------------------------------------------------------------------------------------


async def test_only_the_object_of_the_uid_is_ever_touched(world: World) -> None:
    job = await world.create(shell("true"))
    for name, uid in ((job.name, NO_UID), ("nothing-of-this-name", job.uid)):
        for effect in (
            Release(job.run, name, uid),
            Expire(job.run, name, uid, 1),
            GiveUp(job.run, name, uid),
            Delete(job.run, name, uid),
        ):
            assert await world.jobs.carry_out(effect) == Missing(), effect
    spec = (await world.object(job))["spec"]
    assert spec["suspend"] is True
    assert spec["ttlSecondsAfterFinished"] == MAX_TTL_SECONDS
    assert "activeDeadlineSeconds" not in spec


async def test_a_release_that_comes_after_the_deletion_starts_nothing(world: World) -> None:
    job = await world.create(shell("true"))
    await hold(world, f"{world.path}/{job.name}")
    assert await world.jobs.carry_out(Delete(job.run, job.name, job.uid)) == Accepted()
    assert await world.jobs.carry_out(Release(job.run, job.name, job.uid)) == Accepted()
    await world.phase(job, Phase.FAILED)
    await let_go(world, f"{world.path}/{job.name}")
    gone = await world.vanishes(job)
    assert (gone.reason, gone.attempts) == ("DeadlineExceeded", ())
    assert await world.jobs.carry_out(Release(job.run, job.name, job.uid)) == Missing()
    assert await world.pods(job) == []


# Ends -----------------------------------------------------------------------------------------------------------------


async def test_attempts_have_numbers_and_the_job_fails_when_they_are_used_up(world: World) -> None:
    job = await world.start(shell("echo $HOSTNAME; exit 3", backoff_limit=1))
    failed = await world.phase(job, Phase.FAILED)
    assert failed.reason == "BackoffLimitExceeded"
    assert failed.detail == "2 attempts failed, the last: Error with exit code 3"
    ends = [(attempt.number, attempt.exit_code, attempt.reason) for attempt in failed.attempts]
    assert ends == [(1, 3, "Error"), (2, 3, "Error")]
    first, second = sorted(await world.pods(job), key=lambda pod: str(pod["metadata"]["creationTimestamp"]))
    assert await world.output(job, 1) == f"{first['metadata']['name']}\n".encode()
    assert await world.output(job, 2) == await world.output(job) == f"{second['metadata']['name']}\n".encode()
    with pytest.raises(OutputMissing, match=r"the output of attempt 3 .*: 1, 2"):
        await world.output(job, 3)


async def test_a_number_is_kept_when_an_earlier_pod_is_lost_and_by_whoever_looks_later(world: World) -> None:
    job = await world.start(shell("exit 3", backoff_limit=1))
    await world.wait_for(
        lambda seen: any(attempt.exit_code == 3 for each in jobs_in(seen) for attempt in each.attempts)
    )
    (pod,) = await world.pods(job)
    assert (await world.admin("DELETE", f"pods/{pod['metadata']['name']}")).status == 200
    failed = await world.phase(job, Phase.FAILED)
    assert [attempt.number for attempt in failed.attempts] == [1, 2]
    (later,) = (each for each in (await look(world)).jobs if each.uid == job.uid)
    assert later.attempts == failed.attempts[1:]
    assert await world.output(job, 2) == b""
    with pytest.raises(OutputMissing, match=r"the output of attempt 1 .*: 2"):
        await world.output(job, 1)


async def test_an_evicted_pod_is_an_attempt_that_ended_for_that_reason(world: World) -> None:
    job = await world.start(shell("sleep 60", backoff_limit=1))
    await world.phase(job, Phase.RUNNING)
    (pod,) = await world.pods(job)
    name = pod["metadata"]["name"]
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
    assert (await world.admin("POST", f"pods/{name}/eviction", eviction)).status == 201
    again = await world.wait_for(lambda seen: any(len(each.attempts) == 2 for each in jobs_in(seen)))
    first, second = jobs_in(again)[0].attempts
    assert (first.number, first.exit_code, first.reason) == (1, 137, "EvictionByEvictionAPI")
    assert (second.number, second.ended_at_ms) == (2, None)


async def test_a_deadline_ends_a_run(world: World) -> None:
    job = await world.start(shell("trap 'exit 0' TERM; sleep 60 & wait", active_deadline_seconds=1))
    failed = await world.phase(job, Phase.FAILED)
    assert failed.reason == "DeadlineExceeded"
    assert all(
        Phase.SUCCEEDED is not each.phase for seen in world.seen for each in jobs_in(seen) if each.uid == job.uid
    )


async def test_an_image_that_nobody_has_is_given_up(world: World) -> None:
    job = await world.start(Definition(image="nobody/has:this"))
    waiting = await world.phase(job, Phase.WAITING_FOR_IMAGE)
    assert (waiting.reason, waiting.detail) == ("ImagePullBackOff", "no such image: nobody/has:this")
    with pytest.raises(OutputMissing, match=f"no attempt of {job.name} has started yet"):
        await world.output(job)
    assert await world.jobs.carry_out(GiveUp(job.run, job.name, job.uid)) == Accepted()
    failed = await world.phase(job, Phase.FAILED)
    assert (failed.reason, failed.attempts) == ("DeadlineExceeded", ())
    assert await world.pods(job) == []


async def test_a_container_that_crashes_is_begun_again_in_its_pod_as_another_attempt(world: World) -> None:
    script = "echo $SLIMFAAS_JOB_ID; test -e $0 && exec sleep 60; touch $0; exit 3"
    mark = str(world.directory / "was-here")
    job = await world.start(shell(script, args=(mark,), backoff_limit=2, restart_policy=RestartPolicy.ON_FAILURE))
    again = await world.wait_for(lambda seen: any(len(each.attempts) == 2 for each in jobs_in(seen)))
    first, second = jobs_in(again)[0].attempts
    assert (first.number, first.exit_code, first.reason) == (1, 3, "Error")
    assert (second.number, second.ended_at_ms, len(await world.pods(job))) == (2, None, 1)
    assert await world.output(job, 1) == await world.output(job, 2) == f"{run_id_text(job.run)}\n".encode()


async def test_a_container_that_crashes_too_often_fails_the_job(world: World) -> None:
    job = await world.start(shell("exit 3", backoff_limit=2, restart_policy=RestartPolicy.ON_FAILURE))
    failed = await world.phase(job, Phase.FAILED)
    assert failed.reason == "BackoffLimitExceeded"
    # The Job controller ends the last attempt as soon as it sees it.
    assert [attempt.number for attempt in failed.attempts][-1] == 3
    assert all(attempt.ended_at_ms is not None for attempt in failed.attempts)


async def test_a_pod_whose_volume_is_not_to_be_had_says_so(world: World) -> None:
    template = {"spec": {"schedulerName": "nobody"}}  # what a node says of it is said here
    job = await world.start(shell("true", pod_template=msgspec.json.encode(template)))
    pods, api = f"/api/v1/namespaces/{world.namespace}/pods", world.plane.api("admin")
    await trio.to_thread.run_sync(until, lambda: api.get(pods).body["items"] != [], "it has a pod")
    (pod,) = await world.pods(job)
    about = {"kind": "Pod", "namespace": world.namespace, **{key: pod["metadata"][key] for key in ("name", "uid")}}
    said = 'MountVolume.SetUp failed for volume "certs" : secret "certs" not found'
    event = {"metadata": {"generateName": "e-"}, "involvedObject": about, "reason": "FailedMount", "message": said}
    assert (await world.admin("POST", "events", event)).status == 201
    await world.wait_for(lambda seen: any((each.phase, each.detail) == (Phase.PENDING, said) for each in jobs_in(seen)))


async def test_a_pod_that_others_keep_from_starting_or_from_ending_names_them(world: World) -> None:
    template = {"spec": {"schedulerName": "nobody"}}  # what a node says of it is said here
    job = await world.start(shell("true", pod_template=msgspec.json.encode(template)))
    pods, api = f"/api/v1/namespaces/{world.namespace}/pods", world.plane.api("admin")
    await trio.to_thread.run_sync(until, lambda: api.get(pods).body["items"] != [], "it has a pod")
    (pod,) = await world.pods(job)
    now = pod["metadata"]["creationTimestamp"]

    async def says(phase: str, containers: list[Any], before: list[Any]) -> None:
        rest = {"image": "", "imageID": "", "ready": False, "restartCount": 0}
        statuses = {"containerStatuses": containers, "initContainerStatuses": before}
        status = {key: [{**rest, **each} for each in value] for key, value in statuses.items()}
        path = f"pods/{pod['metadata']['name']}/status"
        assert (await world.admin("PATCH", path, {"status": {"phase": phase, **status}})).status == 200

    async def is_told(detail: str) -> None:
        await world.wait_for(lambda seen: any(each.detail == detail for each in jobs_in(seen)))

    running = {"running": {"startedAt": now}}
    waits = {"name": "test", "state": {"waiting": {"reason": "PodInitializing"}}}
    await says("Pending", [waits], [{"name": "wait-for-db", "state": running}])
    await is_told("its init container 'wait-for-db' has not ended yet")
    ended = {"terminated": {"exitCode": 0, "reason": "Completed", "startedAt": now, "finishedAt": now}}
    await says("Running", [{"name": "proxy", "state": running}, {"name": "test", "state": ended}], [])
    await is_told("its own container has ended: Completed with exit code 0; its pod goes on until 'proxy' ends")


# Deletions ------------------------------------------------------------------------------------------------------------


async def test_a_deleted_job_is_gone_when_nothing_runs_of_it_any_more(world: World) -> None:
    job = await world.start(shell("trap '' TERM; sleep 3600.5 & wait; wait"))
    await world.phase(job, Phase.RUNNING)
    for _ in range(2):
        assert await world.jobs.carry_out(Delete(job.run, job.name, job.uid)) == Accepted()
    await world.wait_for(lambda seen: any(each.ending and each.phase is Phase.RUNNING for each in jobs_in(seen)))
    gone = await world.vanishes(job)
    assert await world.pods(job) == []
    assert (gone.phase, gone.reason) in ((Phase.PENDING, "Deleted"), (Phase.FAILED, "DeadlineExceeded"))
    assert gone.attempts[0].ended_at_ms is not None


async def test_a_job_that_somebody_deleted_is_gone_with_its_pods_and_not_before(world: World) -> None:
    job = await world.start(shell("trap '' TERM; sleep 2 & wait; sleep 2"))
    await world.phase(job, Phase.RUNNING)
    await world.admin("DELETE", f"{world.path}/{job.name}", BACKGROUND)
    running = await world.wait_for(lambda seen: any(each.uid == job.uid and each.ending for each in jobs_in(seen)))
    assert [each.phase for each in jobs_in(running)] == [Phase.RUNNING]
    assert (await world.admin("GET", f"{world.path}/{job.name}")).status == 404
    again = await world.jobs.carry_out(Release(job.run, job.name, job.uid))
    assert again == Unavailable(f"{job.name} is gone, but its pods still run")
    assert await world.jobs.carry_out(Delete(job.run, job.name, job.uid)) == Accepted()
    (later,) = (each for each in (await look(world)).jobs if each.uid == job.uid)
    assert (later.phase, later.ending) == (Phase.RUNNING, True)
    await world.vanishes(job)
    assert all(pod["status"]["phase"] != "Running" for pod in await world.pods(job))


async def test_pods_that_somebody_left_behind_are_named(world: World) -> None:
    job = await world.start(shell("sleep 3600.75"))
    await world.phase(job, Phase.RUNNING)
    (pod,) = await world.pods(job)
    await world.admin("DELETE", f"{world.path}/{job.name}", {**BACKGROUND, "propagationPolicy": "Orphan"})
    api, path = world.plane.api("admin"), f"{world.path}/{job.name}"
    await trio.to_thread.run_sync(until, lambda: api.get(path).status == 404, "it is gone")
    left = await world.jobs.carry_out(Delete(job.run, job.name, job.uid))
    name = pod["metadata"]["name"]
    assert left == Unavailable(f"{job.name} was deleted without its pods; delete them by hand: {name}")
    await world.admin("DELETE", f"pods/{name}")
    await world.vanishes(job)


async def test_a_job_that_somebody_deleted_before_it_was_released_is_gone_at_once(world: World) -> None:
    job = await world.create(shell("true"))
    await world.admin("DELETE", f"{world.path}/{job.name}", FOREGROUND)
    assert (await world.vanishes(job)).phase is Phase.SUSPENDED


# Refusals and outages -------------------------------------------------------------------------------------------------


async def test_a_quota_is_told_in_the_api_servers_words(world: World) -> None:
    quota = {"metadata": {"name": "few"}, "spec": {"hard": {"count/jobs.batch": "0"}}}
    await world.admin("POST", "resourcequotas", quota)
    status = f"/api/v1/namespaces/{world.namespace}/resourcequotas/few"
    admin = world.plane.api("admin")
    await trio.to_thread.run_sync(until, lambda: "hard" in admin.get(status).body["status"], "the quota is in force")
    outcome = await world.jobs.carry_out(Create(world.job(shell("true"))))
    assert isinstance(outcome, Unavailable)
    assert "exceeded quota: few, requested: count/jobs.batch=1" in outcome.detail


async def test_a_webhook_that_is_dead_and_may_be_passed_over_keeps_no_job_from_being_created(world: World) -> None:
    with silent_webhook(world.plane.api("admin"), world.namespace, "jobs", 12):
        await world.create(shell("true"))


async def test_nothing_is_created_in_a_namespace_that_is_about_to_go(world: World) -> None:
    held = {"metadata": {"name": "held", "finalizers": ["example.com/held"]}}
    await world.admin("POST", "configmaps", held)
    await world.admin("DELETE", f"/api/v1/namespaces/{world.namespace}")
    outcome = await world.jobs.carry_out(Create(world.job(shell("true"))))
    assert isinstance(outcome, Unavailable)
    assert "being terminated" in outcome.detail
    await let_go(world, f"/api/v1/namespaces/{world.namespace}/configmaps/held")


async def test_jobs_are_seen_through_the_death_of_the_api_server(plane: ControlPlane, world: World) -> None:
    may_end = world.directory / "may-end"
    ends = await world.start(shell(f"until test -e {may_end}; do sleep 0.05; done"))
    runs = await world.start(shell("sleep 60"))
    await world.phase(ends, Phase.RUNNING)
    await world.phase(runs, Phase.RUNNING)
    since = len(world.seen)
    plane.components["kube-apiserver"].kill()
    await world.unobserved(since)
    outcome = await world.jobs.carry_out(Delete(ends.run, ends.name, ends.uid))
    assert isinstance(outcome, Unavailable)
    with pytest.raises(OutputUnavailable):
        await world.output(runs)
    since = len(world.seen)
    await trio.to_thread.run_sync(plane.start, "kube-apiserver")
    may_end.touch()
    await world.listed(since)
    assert (await world.phase(ends, Phase.SUCCEEDED, since)).attempts[0].exit_code == 0
    assert (await world.phase(runs, Phase.RUNNING, since)).attempts[0].number == 1
    befores = (before for before, seen in itertools.pairwise(world.seen) if isinstance(seen, Listed))
    assert all(isinstance(before, Unobserved) for before in befores)


# Output ---------------------------------------------------------------------------------------------------------------


async def test_output_is_followed_until_the_attempt_ends(world: World) -> None:
    job = await world.start(shell("echo begun; sleep 1; echo ended"))
    await world.phase(job, Phase.RUNNING)
    pieces = [piece async for piece in world.jobs.output(job.name, job.uid, None, None, follow=True)]
    assert b"".join(pieces) == b"begun\nended\n"
    assert await world.output(job, tail_lines=1) == b"ended\n"


async def test_whoever_stops_following_an_output_leaves_nothing_behind(world: World) -> None:
    job = await world.start(shell("echo begun; sleep 60"))
    await world.phase(job, Phase.RUNNING)
    pieces = world.jobs.output(job.name, job.uid, None, None, follow=True)
    assert await anext(pieces) == b"begun\n"
    with trio.move_on_after(0.1) as scope:
        await anext(pieces)
    assert scope.cancelled_caught
    del pieces


# ----------------------------------------------------------------------------------------------------------------------


def told_job(outcome: Any) -> Any:
    return outcome.job


def told_uid(outcome: Any) -> str:
    return str(outcome.job.uid)


async def look(world: World) -> Listed:
    """The list that a new observer gets."""
    observations = world.jobs.observe()
    assert await anext(observations) == Unobserved("")
    listed = await anext(observations)
    assert isinstance(listed, Listed)
    return listed


async def hold(world: World, path: str) -> None:
    """Keep this object from being removed."""
    await _finalizers(world, path, ["example.com/held"])


async def let_go(world: World, path: str) -> None:
    await _finalizers(world, path, [])


async def _finalizers(world: World, path: str, finalizers: list[str]) -> None:
    written = (await world.admin("GET", path)).body
    written["metadata"]["finalizers"] = finalizers
    del written["metadata"]["resourceVersion"]  # write it whatever others have changed
    answer = await world.admin("PUT", path, written)
    assert answer.status == 200, answer
