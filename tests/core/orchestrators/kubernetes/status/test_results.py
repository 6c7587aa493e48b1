"""Results from termination messages, whichever of the two watches is ahead."""

import msgspec
import pytest
from msgspec.structs import replace

from slimjobs.core.orchestrators.kubernetes.objects import KEEP_RESULT, JobObject, PodObject
from slimjobs.core.orchestrators.kubernetes.runs.manifest import manifest
from slimjobs.core.orchestrators.kubernetes.status.object_cache import ObjectCache
from slimjobs.core.orchestrators.kubernetes.status.ownership import Ownership
from slimjobs.core.orchestrators.kubernetes.status.phases import summarize_job, summarize_pod
from slimjobs.core.ports import Job, ObservedResult, Phase
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable
from tests.core.orchestrators.kubernetes.support import objects


def ended_pod(message, reason="", others=0, keeps=True):
    state = {"terminated": objects.ended(reason=reason)["terminated"] | {"message": message}}
    beside = (objects.container(objects.ended(), name=f"a{number}") for number in range(others))
    pod = objects.pod_json("Succeeded", objects.container(state), *beside)
    pod["metadata"]["annotations"] = {KEEP_RESULT: "true"} if keeps else {}
    return msgspec.convert(pod, PodObject)


def complete_job(**spec):
    job = objects.job_json(objects.condition("Complete"), succeeded=1)
    job["spec"] |= {"template": {"metadata": {"annotations": {KEEP_RESULT: "true"}}}, **spec}
    return summarize_job(msgspec.convert(job, JobObject))


@pytest.mark.parametrize(
    ("pod", "expected"),
    [
        (ended_pod("é" * 2047), ObservedResult("é".encode() * 2047)),
        (ended_pod("a" * 4096), ObservedResult(b"a" * 4096, True)),
        (ended_pod("a" * 3072, others=3), ObservedResult(b"a" * 3072, True)),
        (ended_pod(""), None),
        (ended_pod("42", keeps=False), None),
        (ended_pod('exec: "hunter2": not found', "StartError"), None),
    ],
)
def test_result_of_a_pod(pod, expected):
    assert summarize_pod(pod).result == expected


def test_end_waits_for_the_pod_and_ttl_drops_the_result():
    cache = ObjectCache()
    cache.listed()
    assert cache.put_job(complete_job()).job.phase is Phase.PENDING
    ended = cache.put_pod(summarize_pod(ended_pod("42"))).job
    assert (ended.phase, ended.result) == (Phase.SUCCEEDED, ObservedResult(b"42"))
    assert cache.put_job(complete_job(ttlSecondsAfterFinished=9)).job == replace(ended, result=None, ttl_seconds=9)


def test_end_does_not_wait_for_a_pod_that_a_list_lacks():
    cache = ObjectCache()
    cache.replace_jobs([objects.job()])
    cache.listed()
    cache.replace_jobs([complete_job()])
    assert [(job.phase, job.result) for job in cache.listed().jobs] == [(Phase.SUCCEEDED, None)]


def test_list_holds_no_result_that_is_in_the_log():
    assert Ownership().listed_pod(ended_pod("42")).result == ObservedResult(b"42")
    assert Ownership(has_finished=lambda run: run == objects.RUN).listed_pod(ended_pod("42")).result is None


@pytest.mark.parametrize("path", [None, "/data/end"])
def test_variable_names_the_termination_message(path):
    own = {"terminationMessagePath": path, "terminationMessagePolicy": "FallbackToLogsOnError"}
    definition = Definition(
        keep_result=True,
        environments=(EnvironmentVariable("SLIMFAAS_RESULT_FILE", "/elsewhere"),),
        pod_template=msgspec.json.encode({"spec": {"containers": [own]}}),
    )
    made = manifest(Job(objects.NAME, objects.CLUSTER, objects.RUN, "fibonacci", "", definition))
    [container] = made["spec"]["template"]["spec"]["containers"]
    assert container["env"][2:] == [{"name": "SLIMFAAS_RESULT_FILE", "value": path or "/dev/termination-log"}]
    assert container["terminationMessagePolicy"] == "File"
