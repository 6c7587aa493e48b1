"""Messages of the API server are truncated in every object that has one."""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.orchestrators.kubernetes.api_server.api import ApiResponse, api_error
from slimjobs.core.orchestrators.kubernetes.discovery.workloads import WorkloadCondition
from slimjobs.core.orchestrators.kubernetes.objects import WarningEvent
from slimjobs.core.orchestrators.kubernetes.runs.outcomes import create_outcome
from slimjobs.core.orchestrators.kubernetes.status.phases import observed
from slimjobs.core.ports import Rejected, Unavailable
from tests.core.orchestrators.kubernetes.support.objects import NAME, condition, container, job, pod, status, waiting

LONG: Final = "a policy says no: " + 40_000 * "x"
KEPT: Final = LONG[:999] + "…"


def test_long_error_is_truncated() -> None:
    assert create_outcome(NAME, 422, status("Invalid", LONG)) == Rejected(KEPT)
    assert create_outcome(NAME, 403, status("Forbidden", LONG)) == Unavailable(KEPT)
    assert str(api_error(ApiResponse(403, status("Forbidden", LONG)))) == KEPT


def test_object_messages_are_truncated() -> None:
    assert observed(job(condition("Failed", "Evil", LONG)), (), 0).detail == KEPT
    assert observed(job(), (pod("Pending", container(waiting("ErrImagePull", LONG))),), 0).detail == KEPT
    event = {"involvedObject": {"uid": "1"}, "message": LONG}
    assert msgspec.convert(event, WarningEvent).message == KEPT
    assert WorkloadCondition("ReplicaFailure", "True", message=LONG).message == KEPT
