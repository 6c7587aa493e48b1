"""Readiness under `OrderedReady`, where Kubernetes creates a pod only when those before it are ready."""

import pytest

from slimjobs.client.errors import RequestRefused
from slimjobs.core.configuration.settings.stateful_set import StatefulSet, pods_after
from slimjobs.core.orchestrators.kubernetes.callers.namespace_pods import MAX_STALE_SECONDS, NamespacePod, NamespacePods
from tests.core.orchestrators.kubernetes.support.clients import api
from tests.deploy.support.pods import pod
from tests.support.api_server import FORBIDDEN, SILENCE, CannedResponse, stateful_set
from tests.support.ports import free_ports
from tests.support.processes import until

__all__ = ["api"]


def test_only_ordered_sets_hold_back_later_pods():
    ordered = StatefulSet("jobs", "demo", "nodes", 3, first=2, is_ordered=True)
    assert [pods_after(ordered, each) for each in (2, 3, 4, 5)] == [("jobs-3", "jobs-4"), ("jobs-4",), (), ()]
    assert pods_after(StatefulSet("jobs", "demo", "nodes", 3), 0) == ()


def test_pods_are_known_only_while_the_watch_is_alive():
    pods = NamespacePods()
    assert not pods.is_missing("jobs-2", 0)
    pods.replace_all([NamespacePod("jobs-1", ("10.0.0.1",), trusted=False)])
    pods.confirm(0)
    assert (pods.is_missing("jobs-1", 1), pods.address_of("jobs-1", 1)) == (False, "10.0.0.1")
    assert (pods.is_missing("jobs-2", 1), pods.address_of("jobs-2", 1)) == (True, "")
    assert (pods.is_missing("jobs-2", MAX_STALE_SECONDS), pods.address_of("jobs-1", MAX_STALE_SECONDS)) == (False, "")
    pods.put(NamespacePod("web", ("10.0.0.1",), trusted=True))
    assert pods.address_of("jobs-1", 1) == ""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("policy", "running", "is_ready"),
    [("OrderedReady", (0, 1), True), ("OrderedReady", (0, 1, 2), False), ("Parallel", (0, 1), False)],
    ids=["first start", "rolling update", "parallel"],
)
def test_leaderless_pod_is_ready_only_to_get_later_pods(policy, running, is_ready, api, tmp_path):
    def respond(request):
        if request.path.endswith("/statefulsets/slimjobs"):
            return stateful_set(podManagementPolicy=policy)
        if "/pods" not in request.path:
            return FORBIDDEN
        pods = [
            {
                "metadata": {"name": f"slimjobs-{each}"},
                "status": {"phase": "Running", "podIPs": [{"ip": f"127.0.2.{each + 1}"}]},
            }
            for each in running
        ]
        listed = CannedResponse(200, {"metadata": {"resourceVersion": "1"}, "items": pods})
        return SILENCE if "watch" in request.query else listed

    api.respond = respond
    http_port, peer_port = free_ports(2)
    settings = {
        "SlimFaas__Orchestrator": "Kubernetes",
        "SlimFaas__Namespace": "demo",
        "SlimFaas__HttpHost": "127.0.0.1",
        "SlimFaas__JobsConfiguration": "{}",
        "SlimFaas__HttpPort": str(http_port),
        "SlimData__Port": str(peer_port),
    }
    with pod("slimjobs-1", tmp_path / "data", api.service_account, api.environment, **settings) as node:
        until(lambda: any("/pods" in each.path and "watch" in each.query for each in api.requests), "pods are watched")
        node.until(lambda: node.try_request("GET", "/health").status, "it listens")
        if is_ready:
            assert node.is_ready
        with pytest.raises(RequestRefused, match=r"the cluster is not formed yet.* \(HTTP 503\)"):
            node.client.request(*(("POST", "/job/echo") if is_ready else ("GET", "/ready")))
