"""Replays what the watches of Kubernetes 1.34 reported while a real kubelet ran and stopped pods that exit with 0.

Each file in `recorded` has the changes of one plain Job, its pods and their events, without the fields that do not
matter.
"""

import json
from pathlib import Path

import msgspec
import pytest

from slimjobs.core.orchestrators.kubernetes import objects
from slimjobs.core.orchestrators.kubernetes.status.attempts import ms
from slimjobs.core.orchestrators.kubernetes.status.phases import summarize_job, summarize_pod
from slimjobs.core.orchestrators.kubernetes.status.stop_warnings import in_event, reports_stop
from slimjobs.eventlog.events import runs
from slimjobs.projections.runs.listing import attempt_warnings
from tests.core.orchestrators.kubernetes.support.leader import Leader
from tests.core.orchestrators.kubernetes.support.objects import LABELS, NAME, UID

RECORDED = Path(__file__).with_name("recorded")
POD_LABELS = {**LABELS, objects.OWNER_UID: UID, objects.OWNER_NAME: NAME}


def replay(changes):
    leader, pods = Leader(), {}
    for change in changes:
        if change["kind"] == "Job":
            change["metadata"] |= {"name": NAME, "uid": UID, "labels": LABELS}
            leader.record(leader.cache.put_job(summarize_job(msgspec.convert(change, objects.JobObject))))
        elif change["kind"] == "Pod":
            change["metadata"] |= {"name": "pod", "labels": POD_LABELS}
            pods[change["metadata"]["uid"]] = pod = msgspec.convert(change, objects.PodObject)
            is_gone, summary = change["type"] == "DELETED", summarize_pod(pod)
            leader.record(leader.cache.remove_pod(summary, 0) if is_gone else leader.cache.put_pod(summary))
        else:
            event = msgspec.convert(change, objects.WarningEvent)
            if reports_stop(event) and (warning := in_event(event, pods[event.involved_object.uid])):
                leader.record(leader.cache.on_pod_stopped(UID, warning, ms(event.last_timestamp)))
    return leader


CASES = {
    "empty-dir": ("", ["Completed"], "was evicted"),
    "liveness": ("", ["Completed"], "liveness probe"),
    "out-of-memory": ("", ["OOMKilled"], "lack of memory"),
    "second-container": ("", ["EvictionByEvictionAPI"], "second container"),
    "one-failed-probe": ("", ["Completed"], ""),
    "sidecar-fails-its-probe": ("", ["Completed"], ""),
    "evicted-twice": ("Interrupted", ["Interrupted", "Interrupted"], ""),
}


@pytest.mark.parametrize("events_are_late", [False, True])
@pytest.mark.parametrize("name", CASES)
def test_recorded_stop(name, events_are_late):
    changes = map(json.loads, (RECORDED / f"{name}.jsonl").read_text().splitlines())
    leader = replay(sorted(changes, key=lambda each: events_are_late and each["kind"] == "Event"))
    run, (reason, attempts, warning) = leader.log.state.active_or_finished(leader.run), CASES[name]
    assert leader.run in leader.log.state.finished
    assert (run.reason, [each.reason for each in leader.logged(runs.AttemptEnded)]) == (reason, attempts)
    assert [warning in each for each in attempt_warnings(each.event for each in run.events)] == [True] * bool(warning)
