"""Pods that succeed although a process was stopped: from their states and events to the warnings of the run."""

import msgspec
import pytest

from slimjobs.core.orchestrators.kubernetes import objects
from slimjobs.core.orchestrators.kubernetes.status import stop_warnings
from slimjobs.core.orchestrators.kubernetes.status.phases import summarize_pod
from slimjobs.eventlog.events import runs
from slimjobs.projections.runs.listing import attempt_warnings
from tests.core.orchestrators.kubernetes.support import objects as written
from tests.core.orchestrators.kubernetes.support.leader import COMPLETE, Leader
from tests.core.orchestrators.kubernetes.support.objects import UID, condition, container, ended, ms, running

BEGUN = (50, 30)
SHUT_DOWN = [condition("DisruptionTarget", "TerminationByKubelet")]
FINISHES, STOPS_SIDECARS = {objects.FINISHES_ON_STOP: "true"}, {objects.STOP_SIDECARS: "true"}
DONE, OUT_OF_MEMORY = ended(until=20), ended(reason="OOMKilled")


def pod(phase, *states, sidecar=None, annotations=None, **more):
    containers = [container(state, name=name) for state, name in zip(states, ("main", "upload"), strict=False)]
    made = written.pod_json(phase, *containers, **more)
    made["metadata"]["annotations"] = annotations or {}
    if sidecar is not None:
        made["spec"]["initContainers"] = [{"name": "proxy", "restartPolicy": "Always"}]
        made["status"]["initContainerStatuses"] = [container(sidecar, name="proxy")]
    return msgspec.convert(made, objects.PodObject)


def warnings(leader):
    assert leader.outcome() in ("Succeeded", "warning")
    return attempt_warnings(each.event for each in leader.log.state.active_or_finished(leader.run).events)


def assert_warned(leader, text):
    assert [text in each for each in warnings(leader)] == ([True] if text else [])


STATES = {
    "ordinary": ([pod("Running", running()), pod("Succeeded", DONE)], ""),
    "two containers": ([pod("Running", DONE, running()), pod("Succeeded", DONE, ended(until=30))], ""),
    "deleted after both ended": ([pod("Succeeded", DONE, DONE), pod("Succeeded", DONE, DONE, deleted=(20, 0))], ""),
    "a native sidecar is stopped": (
        [pod("Running", DONE, sidecar=running()), pod("Succeeded", DONE, sidecar=ended(143))],
        "",
    ),
    "a native sidecar is evicted": (
        [pod("Running", DONE, sidecar=running()), pod("Succeeded", DONE, sidecar=ended(until=55), deleted=BEGUN)],
        "",
    ),
    "a native sidecar lacks memory": ([pod("Succeeded", DONE, sidecar=OUT_OF_MEMORY)], ""),
    "a pipeline lacks memory": ([pod("Succeeded", OUT_OF_MEMORY)], "'main' was killed for lack of memory"),
    "even with FinishesOnStop": ([pod("Succeeded", OUT_OF_MEMORY, annotations=FINISHES)], "lack of memory"),
    "a second container lacks memory": ([pod("Succeeded", DONE, OUT_OF_MEMORY)], "'upload' was killed"),
    "the status names an eviction": ([pod("Succeeded", DONE, reason="Evicted")], "was evicted"),
    "a second container is evicted": (
        [pod("Running", DONE, running()), pod("Succeeded", DONE, ended(until=55), deleted=BEGUN)],
        "a second container",
    ),
    "a second container is shut down": (
        [pod("Running", DONE, running()), pod("Succeeded", DONE, ended(until=55), conditions=SHUT_DOWN)],
        "a second container",
    ),
    "a second container finishes on its stop": (
        [pod("Succeeded", DONE, ended(until=55), deleted=BEGUN, annotations=FINISHES)],
        "",
    ),
    "only an earlier pod lacked memory": (
        [pod("Failed", OUT_OF_MEMORY, ended(1)), pod("Succeeded", ended(0, 31, 40), DONE, uid="pod-2", created=30)],
        "",
    ),
}


@pytest.mark.parametrize(("states", "text"), STATES.values(), ids=STATES)
def test_status_shows_a_stop(states, text):
    leader = Leader()
    leader.watch(*map(summarize_pod, states))
    assert_warned(leader, text)


def report(leader, reason, message, about, at=15):
    event = objects.WarningEvent(objects.InvolvedObject(), reason, message=message)
    if stop_warnings.reports_stop(event) and (text := stop_warnings.in_event(event, about)):
        leader.record(leader.cache.on_pod_stopped(UID, text, ms(at)))


EVICTION = ("Evicted", 'Usage of EmptyDir volume "scratch" exceeds the limit "1Mi". ')
LIVENESS = ("Killing", "Stopping container main")
EVENTS = {
    "eviction": (*EVICTION, {}, "was evicted"),
    "liveness": (*LIVENESS, {}, "stopped the container 'main'"),
    "startup": ("Killing", "Container main failed startup probe, will be restarted", {}, "'main'"),
    "second container": ("Killing", "Container upload failed liveness probe", {}, "'upload'"),
    "one failed probe": ("Unhealthy", "Liveness probe failed: ", {}, ""),
    "end of a native sidecar": ("Killing", "Stopping container proxy", {}, ""),
    "end of an ephemeral container": ("Killing", "Stopping container debugger-x7k2p", {}, ""),
    "probe of a native sidecar": ("Killing", "Init container proxy failed liveness probe", {}, ""),
    "probe of another sidecar": ("Killing", "Container upload failed liveness probe", STOPS_SIDECARS, ""),
    "eviction with FinishesOnStop": (*EVICTION, FINISHES, ""),
    "liveness with FinishesOnStop": (*LIVENESS, FINISHES, ""),
}


@pytest.mark.parametrize("is_late", [False, True])
@pytest.mark.parametrize(("reason", "message", "annotations", "text"), EVENTS.values(), ids=EVENTS)
def test_event_shows_a_stop_before_or_after_the_end(reason, message, annotations, text, is_late):
    leader, last = Leader(), pod("Succeeded", DONE, DONE, sidecar=DONE, annotations=annotations)
    leader.watch(summarize_pod(last if is_late else pod("Running", running(), running())))
    assert (leader.run in leader.log.state.finished) is is_late
    for _ in range(2):
        report(leader, reason, message, last)
    leader.watch(summarize_pod(last))
    assert_warned(leader, text)
    assert text in leader.log.state.work["fib"].ended_last.warning
    assert len(leader.logged(runs.RunWarned)) == bool(text)


def test_one_stop_gives_one_warning():
    leader, last = Leader(), pod("Succeeded", DONE)
    report(leader, *EVICTION, last)
    report(leader, *LIVENESS, last)
    leader.watch(summarize_pod(last))
    report(leader, *LIVENESS, last)
    assert_warned(leader, "was evicted")


@pytest.mark.parametrize("event", [LIVENESS, ("Evicted", "Evicted pod: Underutilized")], ids=["kubelet", "Karpenter"])
def test_container_that_had_exited_before_its_deletion_is_not_in_doubt(event):
    leader, last = Leader(), pod("Succeeded", DONE, deleted=BEGUN)
    leader.watch(summarize_pod(pod("Running", DONE, sidecar=running())), summarize_pod(last))
    report(leader, *event, last, at=50)
    assert_warned(leader, "")


def test_new_leader_does_not_repeat_a_warning():
    leader, last = Leader(), pod("Succeeded", DONE)
    for _ in range(2):
        leader.take_over(COMPLETE, summarize_pod(last))
        report(leader, *LIVENESS, last)
    assert len(leader.logged(runs.RunWarned)) == 1


def test_stop_of_an_earlier_attempt_gives_no_warning():
    restarted = written.pod_object("Succeeded", container(ended(0, 15, 30), ended(until=15), restarts=1))
    leader = Leader()
    report(leader, *LIVENESS, restarted, at=15)
    leader.watch(summarize_pod(restarted))
    assert_warned(leader, "")
    report(leader, *LIVENESS, restarted, at=29)
    assert_warned(leader, "liveness")
