"""The annotation `SlimFaas/Role: backup` counts only for a trusted pod that slimjobs did not create."""

import base64
import json

import msgspec
import pytest
import trio.testing

from slimjobs.core.orchestrators.kubernetes.callers.namespace_pods import MAX_STALE_SECONDS
from slimjobs.core.orchestrators.kubernetes.discovery.cron_job_annotations import unknown_annotations
from slimjobs.core.orchestrators.kubernetes.runs.manifest import manifest
from slimjobs.core.ports import Job
from slimjobs.eventlog.events.definitions import Definition
from tests.core.orchestrators.kubernetes.support.objects import CLUSTER, NAME, RUN
from tests.core.orchestrators.kubernetes.support.watched_pods import (
    ADDRESS,
    ApiServer,
    authenticator_for,
    pod,
    until,
    until_watching,
)

BACKUP = {"SlimFaas/Role": "backup"}


@pytest.fixture
def clock():
    return trio.testing.MockClock(rate=1.0)


def token(**bound_pod):
    claims = {"sub": "system:serviceaccount:demo:default", "kubernetes.io": {"pod": bound_pod} if bound_pod else {}}
    return f"header.{base64.urlsafe_b64encode(json.dumps(claims).encode()).decode().rstrip('=')}.signature"


def metadata_of_run(labels):
    """The metadata of a run's pod, if its job's template has the annotation and these labels."""
    template = msgspec.json.encode({"metadata": {"annotations": BACKUP, "labels": labels}})
    job = Job(NAME, CLUSTER, RUN, "greedy", "a/path", Definition(image="none", pod_template=template))
    return manifest(job)["spec"]["template"]["metadata"]


@pytest.mark.parametrize(
    ("metadata", "makes_backups"),
    [
        ({"annotations": BACKUP}, True),
        ({"annotations": BACKUP, "labels": {"app.kubernetes.io/name": "slimjobs"}}, True),
        ({}, False),
        ({"labels": BACKUP}, False),
        ({"annotations": {"SlimFaas/Role": "admin"}}, False),
        ({"annotations": BACKUP | {"SlimFaas/DefaultTrust": "Untrusted"}}, False),
        ({"annotations": BACKUP, "deletionTimestamp": "2026-12-17T14:00:00Z"}, False),
        (metadata_of_run({}), False),
        (metadata_of_run({"slimfaas-job-element-id": None, "app.kubernetes.io/managed-by": "Helm"}), False),
    ],
)
async def test_address_and_bound_token_give_the_same_answer(tmp_path, metadata, makes_backups):
    server = ApiServer(pod("a", uid="1", **metadata))
    async with authenticator_for(server, tmp_path) as authenticator:
        await until_watching(authenticator, server)
        assert authenticator.workload_at(ADDRESS).pod == "a"
        assert authenticator.workload_at(ADDRESS).makes_backups is makes_backups
        assert authenticator.workload_of(token(name="a", uid="1")).makes_backups is makes_backups


async def test_token_must_be_bound_to_that_very_pod(tmp_path):
    async with authenticator_for(ApiServer(pod("a", uid="1", annotations=BACKUP)), tmp_path) as authenticator:
        await until(authenticator, ADDRESS, True)
        for other in (token(), token(name="a"), token(name="a", uid="of-a-former-pod"), token(name="b", uid="1")):
            assert not authenticator.workload_of(other).makes_backups


async def test_role_ends_when_the_watch_is_silent(tmp_path, clock):
    server = ApiServer(pod("a", uid="1", annotations=BACKUP))
    async with authenticator_for(server, tmp_path) as authenticator:
        await until_watching(authenticator, server)
        clock.jump(MAX_STALE_SECONDS)
        assert not authenticator.workload_at(ADDRESS).makes_backups
        assert not authenticator.workload_of(token(name="a", uid="1")).makes_backups


def test_cron_job_is_told_that_the_annotation_has_no_effect():
    [warning] = unknown_annotations({}, {}, BACKUP)
    assert "gives no role to the pods of runs; give the job a token instead" in str(warning)
