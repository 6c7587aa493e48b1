"""Three nodes on Kubernetes hold four groups of 10,000 items, and cancel and retry one, within their pods' memory."""

import uuid
from functools import partial

import pytest

from tests.bench.groups import BODY, ITEMS, JOBS, cancel
from tests.e2e.support.limit_filling import TIMEOUT_SECONDS
from tests.e2e.support.limited_pods import LEADER, SETTLE_SECONDS, limited_pods, take_peaks_mib
from tests.e2e.support.node_pods import PODS
from tests.support.nodes import configuration, run_id_of

UNKNOWN_OUTCOME = 504

pytestmark = pytest.mark.real_start


def create_group(cluster, name, target, body=None):
    """Returns the group's id. On a busy machine, its commit can take longer than the 5 s that a request may wait."""
    send = partial(cluster[name].request, "POST", target, body, headers={"Idempotency-Key": uuid.uuid4().hex})
    if (response := send()).status == UNKNOWN_OUTCOME:
        cluster.settle(SETTLE_SECONDS)
        response = send()
    return run_id_of(response)


def test_large_groups_fit_the_pods(quiet_plane, tmp_path, record_property):
    with limited_pods(quiet_plane, tmp_path, {"SlimFaas__JobsConfiguration": configuration(JOBS)}) as cluster:
        cluster.lead_with(cluster[LEADER], TIMEOUT_SECONDS)
        client = cluster[LEADER].client

        def settle_and_measure(stage):
            cluster.settle(SETTLE_SECONDS)
            record_property(f"MiB {stage}", max(take_peaks_mib(cluster)))

        groups = []
        for name in (*PODS, LEADER):
            groups.append(create_group(cluster, name, "/job/album", BODY))
            settle_and_measure(f"with {len(groups)} groups")
        cancel(client, groups[0])
        settle_and_measure("while cancelling")
        create_group(cluster, LEADER, f"/runs/{groups[0]}/retry")
        settle_and_measure("while retrying")
        listed = client.request("GET", "/runs?job=album").body
        assert [each["Progress"]["Queued"] for each in listed] == [ITEMS] * 4 + [0]
