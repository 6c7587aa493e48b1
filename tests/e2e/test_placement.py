"""Where the real scheduler puts the chart's pods, and whether they can be drained. The pods only sleep."""

import itertools
from contextlib import contextmanager

import pytest

from tests.cluster.control_plane import control_plane
from tests.e2e.support.chart import release
from tests.e2e.support.manifests import apply, one, path_of
from tests.e2e.support.namespaces import temporary_namespace
from tests.e2e.support.platforms import MANUAL, documented
from tests.support.jobs import ENDLESS
from tests.support.processes import until

pytestmark = pytest.mark.release_check

SECONDS = 120
ZONE = "topology.kubernetes.io/zone"
MACHINES = [f"node-{number}" for number in range(6)]


@pytest.fixture(scope="module")
def admin(tmp_path_factory):
    with control_plane(tmp_path_factory.mktemp("placement"), nodes=len(MACHINES)) as plane:
        yield plane.api("admin")


def label_machines(admin, zones):
    zone_of = dict(zip(MACHINES, zones, strict=True))
    for name, zone in zone_of.items():
        labels = {ZONE: zone, "kubernetes.io/hostname": name}
        assert admin.request("PATCH", f"/api/v1/nodes/{name}", {"metadata": {"labels": labels}}).status == 200
    return zone_of


class Installation:
    """The chart's StatefulSet and disruption budget, not applied yet."""

    def __init__(self, admin, namespace, **values):
        self.admin, self.namespace, self.root = admin, namespace, f"/api/v1/namespaces/{namespace}"
        objects = release("slimfaas", namespace, **values)
        self.nodes, self.budget = (one(objects, kind, "slimfaas") for kind in ("StatefulSet", "PodDisruptionBudget"))
        pod = self.nodes["spec"]["template"]["spec"]
        pod["containers"] = [{"name": "main", "image": "none", "command": ENDLESS}]
        del pod["volumes"], pod["serviceAccountName"]

    def pods(self):
        return self.admin.get(f"{self.root}/pods").body["items"]

    def machines(self, count=3):
        """The machines of the pods, once so many have one."""
        until(lambda: sum("nodeName" in pod["spec"] for pod in self.pods()) == count, "pods have machines", SECONDS)
        return [pod["spec"]["nodeName"] for pod in self.pods()]

    def scale(self, replicas):
        patch = {"spec": {"replicas": replicas}}
        assert self.admin.request("PATCH", f"{path_of(self.nodes)}/slimfaas", patch).status == 200
        return self.machines(replicas)

    def remove(self, path):
        until(lambda: self.admin.request("DELETE", f"{self.root}/{path}").status == 404, f"{path} is gone", SECONDS)


@contextmanager
def without_volumes(admin, **values):
    with temporary_namespace(admin) as namespace:
        installation = Installation(admin, namespace, **values)
        del installation.nodes["spec"]["volumeClaimTemplates"]
        apply(admin, [installation.nodes, installation.budget])
        yield installation


@pytest.mark.parametrize("zones", ["aabbcc", "aaaabc", "aaaaab", [None] * 6], ids=["even", "uneven", "two", "none"])
def test_nodes_spread_over_zones_and_machines(admin, zones):
    zone_of = label_machines(admin, zones)
    for _ in range(6):
        with without_volumes(admin) as installation:
            machines = installation.machines()
            assert len(set(machines)) == 3
            assert {zone_of[each] for each in machines} == set(zones)


def test_node_affinity_keeps_the_spread_over_zones(admin):
    zone_of = label_machines(admin, "aaabcd")
    terms = [{"matchExpressions": [{"key": ZONE, "operator": "NotIn", "values": ["d"]}]}]
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}
    for _ in range(3):
        with without_volumes(admin, affinity=affinity) as installation:
            assert {zone_of[each] for each in installation.machines()} == set("abc")


def test_nodes_that_are_not_ready_do_not_block_a_drain(admin):
    with without_volumes(admin) as installation:
        until(lambda: [pod["status"]["phase"] for pod in installation.pods()] == ["Running"] * 3, "they run", SECONDS)
        budget = f"{path_of(installation.budget)}/slimfaas"
        until(lambda: admin.get(budget).body["status"]["currentHealthy"] == 3, "the budget is in force", SECONDS)
        unready = {"status": {"conditions": [{"type": "Ready", "status": "False"}]}}
        for name in ("slimfaas-0", "slimfaas-1"):
            assert admin.request("PATCH", f"{installation.root}/pods/{name}/status", unready).status == 200
        until(lambda: admin.get(budget).body["status"]["currentHealthy"] == 1, "two are not ready", SECONDS)
        for name, status in (("slimfaas-2", 429), ("slimfaas-0", 201)):
            eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
            assert admin.post(f"{installation.root}/pods/{name}/eviction", eviction).status == status


def add_zonal_volumes(admin):
    kind = {"provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer"}
    assert admin.post("/apis/storage.k8s.io/v1/storageclasses", {"metadata": {"name": "zonal"}, **kind}).status == 201
    for zone, number in itertools.product("abc", range(7)):
        terms = [{"matchExpressions": [{"key": ZONE, "operator": "In", "values": [zone]}]}]
        spec = {
            "capacity": {"storage": "10Gi"},
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": "zonal",
            "local": {"path": "/unused"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": terms}},
        }
        volume = {"metadata": {"name": f"{zone}-{number}", "labels": {"zone": zone}}, "spec": spec}
        assert admin.post("/api/v1/persistentvolumes", volume).status == 201


def test_documented_restore_works_from_a_backup_in_another_zone(admin):
    zone_of = label_machines(admin, "aabbcc")
    add_zonal_volumes(admin)
    steps = (MANUAL / "kubernetes.md").read_text().partition("### Restore a backup")[2].partition("\n#")[0]
    claim, recover = documented("kubernetes.md", "Restore a backup")
    claim["spec"]["storageClassName"] = "zonal"
    recover["spec"]["containers"] = [{"name": "recover", "image": "none", "command": ENDLESS}]
    with temporary_namespace(admin) as namespace:
        installation = Installation(admin, namespace, storage={"className": "zonal"})
        apply(admin, [installation.nodes])
        elsewhere = min(set("abc") - {zone_of[installation.machines()[0]]})
        installation.scale(0)
        for kind, number in itertools.product(("volume", "backup"), range(3)):
            if f"the claims `slimfaas-{kind}-slimfaas-N`" in " ".join(steps.split()):
                installation.remove(f"persistentvolumeclaims/slimfaas-{kind}-slimfaas-{number}")
        there = {**claim["spec"], "selector": {"matchLabels": {"zone": elsewhere}}}
        for each in ({**claim, "metadata": {"name": "slimfaas-backups"}, "spec": there}, claim, recover):
            apply(admin, [{**each, "metadata": {**each["metadata"], "namespace": namespace}}])
        installation.machines(1)
        installation.remove("pods/recover")
        installation.scale(1)
        zones = [zone_of[each] for each in installation.scale(3)]
        assert (zones[0], set(zones)) == (elsewhere, set("abc"))
