"""A cluster of one real machine: the tests' control plane with a kubelet, containerd, kube-proxy and CoreDNS.

It configures the network and the system folders, so it must only run after `isolation.enter`. Nothing enforces
NetworkPolicies.
"""

from __future__ import annotations

import json
import resource
import socket
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tests.cluster.api import AdminApi
from tests.cluster.components import Component
from tests.cluster.control_plane import SERVICE_NETWORK, ControlPlane, control_plane
from tests.e2e.kubelet.support.images import PAUSE

NAME: Final = "machine"
ADDRESS: Final = "10.1.0.1"
POD_NETWORK: Final = "10.2.0.0/24"
PLUGINS: Final = Path("/usr/lib/cni")
SOCKET: Final = Path("/run/containerd/containerd.sock")
VOLUMES: Final = 40
STORAGE_CLASSES: Final = {"disk": 0o755, "folder": 0o777}
"""The mode of a new volume: root's like a cloud disk, or everybody's like a folder of kind and k3s."""

# restrict_oom_score_adj: pods get no better OOM score than we have, since some machines do not allow that even to root.
CONTAINERD: Final = """
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{pause}"
restrict_oom_score_adj = true
disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "{plugins}"
conf_dir = "{directory}/cni"
"""
# As kubeadm configures it: an address that has changed is served for another 30 s.
COREFILE: Final = """
cluster.local {{
    bind {address}
    errors
    kubernetes {{
        kubeconfig {kubeconfig} test
        ttl 30
    }}
    cache 30
}}
. {{
    bind {address}
    template ANY ANY {{
        rcode NXDOMAIN
    }}
}}
"""


@contextmanager
def real_cluster(directory: Path, programs: Path, images: Sequence[Path]) -> Iterator[ControlPlane]:
    """A cluster that has these image archives. `programs` contains the kubelet, kube-proxy and CoreDNS."""
    socket.sethostname(NAME)
    for command in ("link set lo up", f"address add {ADDRESS}/32 dev lo", f"route add {SERVICE_NETWORK} dev lo"):
        subprocess.run(["ip", *command.split()], check=True)
    with control_plane(directory, nodes=0, address=ADDRESS) as plane:
        kubeconfig = plane.kubeconfig("admin")
        _write_configuration(directory, kubeconfig)

        def start(program: str | Path, *arguments: str) -> Component:
            name = Path(program).name
            plane.components[name] = Component([str(program), *arguments], directory / f"{name}.log", is_compiled=False)
            plane.components[name].start()
            return plane.components[name]

        start("containerd", f"--config={directory}/containerd.toml").until(SOCKET.exists, "listening")
        for archive in images:
            subprocess.run(["ctr", "--namespace=k8s.io", "images", "import", archive], check=True)
        access = f"--kubeconfig={kubeconfig}"
        kubelet = start(programs / "kubelet", access, f"--config={directory}/kubelet.json", f"--node-ip={ADDRESS}")
        kubelet.until(lambda: plane.has_ready_node(NAME), "ready")
        # The size of the connection tracking table is a setting of the machine: 0 leaves it alone.
        proxy = [access, f"--cluster-cidr={POD_NETWORK}", "--conntrack-max-per-core=0", "--oom-score-adj=0"]
        start(programs / "kube-proxy", *proxy).until(lambda: _accepts("10.0.0.1", 443), "routing to the API server")
        start(programs / "coredns", f"-conf={directory}/Corefile").until(lambda: _accepts(ADDRESS, 53), "listening")
        for storage_class, mode in STORAGE_CLASSES.items():
            _add_volumes(plane.api("admin"), directory / "volumes", storage_class, mode)
        yield plane


def _write_configuration(directory: Path, kubeconfig: Path) -> None:
    (directory / "containerd.toml").write_text(CONTAINERD.format(pause=PAUSE, plugins=PLUGINS, directory=directory))
    (directory / "Corefile").write_text(COREFILE.format(address=ADDRESS, kubeconfig=kubeconfig))
    addresses = {"type": "host-local", "subnet": POD_NETWORK, "routes": [{"dst": "0.0.0.0/0"}]}
    bridge = {"type": "bridge", "isGateway": True, "hairpinMode": True, "ipam": addresses}
    (directory / "cni").mkdir()
    (directory / "cni" / "pods.conflist").write_text(
        json.dumps({"cniVersion": "1.0.0", "name": "pods", "plugins": [bridge]})
    )
    kubelet = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "containerRuntimeEndpoint": f"unix://{SOCKET}",
        "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
        "authorization": {"mode": "AlwaysAllow"},
        "clusterDNS": [ADDRESS],
        "clusterDomain": "cluster.local",
        "resolvConf": "",
        "volumePluginDir": str(directory / "volume-plugins"),
        "failSwapOn": False,
        "oomScoreAdj": 0,
        "maxOpenFiles": resource.getrlimit(resource.RLIMIT_NOFILE)[1],
        # Images cannot be pulled again, and the disk is shared with everything else on the machine.
        "imageGCHighThresholdPercent": 100,
        "evictionHard": {"memory.available": "100Mi"},
    }
    (directory / "kubelet.json").write_text(json.dumps(kubelet))


def _accepts(address: str, port: int) -> bool:
    with socket.socket() as connection:
        connection.settimeout(1)
        return connection.connect_ex((address, port)) == 0


def _add_volumes(api: AdminApi, directory: Path, storage_class: str, mode: int) -> None:
    """Create local volumes of this class. Unlike for `hostPath`, the kubelet applies `fsGroup` to them."""
    here = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [NAME]}]}
    for number in range(VOLUMES):
        folder = directory / f"{storage_class}-{number}"
        folder.mkdir(parents=True)
        folder.chmod(mode)
        spec = {
            "storageClassName": storage_class,
            "capacity": {"storage": "2Gi"},
            "accessModes": ["ReadWriteOnce"],
            "local": {"path": str(folder)},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [here]}},
        }
        response = api.post("/api/v1/persistentvolumes", {"metadata": {"name": folder.name}, "spec": spec})
        assert response.status == 201, response
