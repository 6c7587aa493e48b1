"""One machine of the real cluster: a kubelet, containerd and kube-proxy, in its own namespaces and control groups.

`Machine` controls it from outside. Run as a program, this module is the machine's first process. When that is killed,
all containers die with it, and only the files in the machine's directory remain.
"""

from __future__ import annotations

import json
import os
import resource
import shutil
import socket
import subprocess
import sys
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from tests.cluster.components import Component
from tests.e2e.kubelet.support import isolation, network
from tests.e2e.kubelet.support.images import PAUSE
from tests.support.processes import Process, until

PLUGINS: Final = Path("/usr/lib/cni")
SOCKET: Final = Path("/run/containerd/containerd.sock")
KUBELET_PORT: Final = 10250
BOOT_SECONDS: Final = 600.0
LEASE_SECONDS: Final = 12
"""A kubelet renews its lease four times in this period."""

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


class Machine:
    """A machine that is switched off. `programs` contains the kubelet and kube-proxy, and `images` are archives."""

    def __init__(
        self, link: network.Link, directory: Path, programs: Path, kubeconfig: Path, images: Sequence[Path]
    ) -> None:
        self.name, self.link = link.name, link
        self.is_on = self.is_connected = False
        self._directory = directory
        self._arguments = [str(link.number), directory, programs, kubeconfig]
        self._missing_images = images
        self._power = ExitStack()
        directory.mkdir()
        _write_configuration(link, directory)

    def switch_on(self) -> None:
        """Begin to boot, with what the disk had before."""
        shutil.rmtree(self._directory / "run", ignore_errors=True)  # a real one is in memory
        prefix = self._power.enter_context(isolation.isolating())
        command = [*prefix, sys.executable, "-m", __name__, *self._arguments, *self._missing_images]
        self._init = self._power.enter_context(Process(command, self._directory / "init.log"))
        self._until_reports("isolated")
        self.link.create(self._init.pid)
        # The link goes first, because a machine without power does not close its connections.
        self._power.callback(self.link.remove)
        self.is_on = True
        self.connect()

    def until_booted(self) -> None:
        self._until_reports("booted")
        self._missing_images = ()

    def switch_off(self) -> None:
        """Kill all its processes at once. Unlike a power cut, this loses no data that they have written."""
        self._power.close()
        self.is_on = self.is_connected = False

    def cut_off(self) -> None:
        self.link.disconnect()
        self.is_connected = False

    def connect(self) -> None:
        self.link.connect()
        self.is_connected = True

    def has_noticed_oom_kill(self, container_id: str) -> bool:
        """Whether containerd knows that a process of this container was killed. The pod shows that only at its end."""
        log = (self._directory / "containerd.log").read_text()
        return any(
            "TaskOOM" in line and container_id.removeprefix("containerd://") in line for line in log.splitlines()
        )

    def _until_reports(self, state: str) -> None:
        self._init.until((self._directory / "run" / state).exists, f"{self.name} is {state}", BOOT_SECONDS)


def _write_configuration(link: network.Link, directory: Path) -> None:
    (directory / "containerd.toml").write_text(CONTAINERD.format(pause=PAUSE, plugins=PLUGINS, directory=directory))
    addresses = {"type": "host-local", "subnet": link.pod_network, "routes": [{"dst": "0.0.0.0/0"}]}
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
        "clusterDNS": [network.ADDRESS],
        "clusterDomain": "cluster.local",
        "resolvConf": "",
        "volumePluginDir": str(directory / "volume-plugins"),
        "failSwapOn": False,
        "oomScoreAdj": 0,
        "maxOpenFiles": resource.getrlimit(resource.RLIMIT_NOFILE)[1],
        "nodeLeaseDurationSeconds": LEASE_SECONDS,
        # Images cannot be pulled again, and the disk is shared with everything else on the host.
        "imageGCHighThresholdPercent": 100,
        "evictionHard": {"memory.available": "100Mi"},
    }
    (directory / "kubelet.json").write_text(json.dumps(kubelet))


def _boot(link: network.Link, directory: Path, programs: Path, kubeconfig: Path, images: Sequence[Path]) -> None:
    def start(program: str | Path, *arguments: str) -> Component:
        log = directory / f"{Path(program).name}.log"
        return Component([str(program), *arguments], log, is_compiled=False).start()

    def kubelet_listens() -> bool:
        """It exits if containerd is still loading its containers. Start it again then, as systemd would."""
        if not kubelet.is_running:
            kubelet.start()
        return network.accepts(link.address, KUBELET_PORT)

    isolation.enter(directory)
    socket.sethostname(link.name)
    Path("/run/isolated").touch()
    until(Path("/sys/class/net", network.INTERFACE).exists, "the machine has its interface", BOOT_SECONDS)
    link.configure()
    start("containerd", f"--config={directory}/containerd.toml").until(SOCKET.exists, "listening")
    for archive in images:
        subprocess.run(["ctr", "--namespace=k8s.io", "images", "import", archive], check=True)
    access = f"--kubeconfig={kubeconfig}"
    kubelet = start(programs / "kubelet", access, f"--config={directory}/kubelet.json", f"--node-ip={link.address}")
    until(kubelet_listens, "the kubelet listens", BOOT_SECONDS, pause=0.5)
    # The size of the connection tracking table is a setting of the host: 0 leaves it alone.
    proxy = [access, f"--cluster-cidr={network.POD_NETWORK}", "--conntrack-max-per-core=0", "--oom-score-adj=0"]
    start(programs / "kube-proxy", *proxy).until(lambda: network.accepts("10.0.0.1", 443), "routing to the API server")
    Path("/run/booted").touch()
    while True:  # orphans, such as containerd's shims, become children of the first process
        os.wait()


if __name__ == "__main__":
    number, directory, programs, kubeconfig, *images = sys.argv[1:]
    _boot(network.Link(int(number)), Path(directory), Path(programs), Path(kubeconfig), [*map(Path, images)])
