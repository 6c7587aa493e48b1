"""A real Kubernetes control plane on loopback: etcd, API server, controllers, scheduler, and worker nodes.

    with control_plane(directory) as plane:
        plane.api("admin").get("/api/v1/nodes")    "admin" may do everything, "outsider" nothing
        plane.kubeconfig("admin")                  the same as a kubeconfig file
        plane.components["kube-apiserver"].kill()  a fault
        plane.start("kube-apiserver")              repaired, with the same data
    plane.audit()                              the requests of service accounts

It is ready after 4 s and takes 750 MB of memory. The log of a component is DIRECTORY/NAME.log; the output of containers
is in DIRECTORY/pods-N/NAMESPACE/POD/CONTAINER.log. go/node.go describes how a node runs containers, and what an image
is to it.
"""

from __future__ import annotations

import http.client
import json
import subprocess
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final, NamedTuple

from tests.cluster.api import AdminApi, on_loopback
from tests.cluster.binary import built
from tests.cluster.components import Component
from tests.support.ports import free_ports, loopback_subnet

IMAGES: Final = Path(__file__).parent / "images.json"
# Long requests, such as watches, are logged when they begin. Only requests of service accounts are logged.
AUDIT_POLICY: Final[Mapping[str, object]] = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "omitStages": ["RequestReceived"],
    "rules": [{"level": "Metadata", "userGroups": ["system:serviceaccounts"]}, {"level": "None"}],
}
LOOPBACK: Final = "127.0.0.1"
SERVICE_NETWORK: Final = "10.0.0.0/24"
CONTROLLERS: Final = ("kube-controller-manager", "kube-scheduler")
GROUPS: Final[Mapping[str, str]] = {"admin": "system:masters", "outsider": ""}  # by user; the token is the name


class Layout(NamedTuple):
    """The files and ports of a control plane, and its number of nodes.

    - `address`: of the API server, on an interface of this network namespace
    - `programs`: a folder with the API server, controller manager and scheduler of another release
    - `flags`: further flags, by component
    """

    directory: Path
    api_port: int
    etcd_port: int
    etcd_peer_port: int
    nodes: int
    images: Path
    address: str = LOOPBACK
    programs: Path | None = None
    flags: Mapping[str, Sequence[str]] = {}

    @property
    def audit_log(self) -> Path:
        """The requests of service accounts, one event a line."""
        return self.directory / "audit.log"

    @property
    def certificate(self) -> Path:
        """The API server's certificate, which it made and signed itself."""
        return self.directory / "certs" / "apiserver.crt"

    def kubeconfig(self, user: str) -> Path:
        return self.directory / f"{user}.kubeconfig"


class ControlPlane:
    """The components of a control plane by name, in the order in which they start."""

    def __init__(self, layout: Layout) -> None:
        self.layout = layout
        self.components = {}
        for name, command in commands(layout).items():
            log = layout.directory / f"{name}.log"
            if layout.programs is not None and name.startswith("kube-"):
                self.components[name] = Component([str(layout.programs / name), *command[1:]], log, is_compiled=False)
            else:
                self.components[name] = Component(command, log)

    def kubeconfig(self, user: str) -> Path:
        """The file with which this user reaches the API server."""
        return self.layout.kubeconfig(user)

    def api(self, user: str) -> AdminApi:
        return on_loopback(self.layout.address, self.layout.api_port, self.layout.certificate, user)

    def audit(self) -> list[Mapping[str, Any]]:
        """The requests of service accounts with their responses, oldest first (audit.k8s.io/v1, Event)."""
        *lines, _unfinished = self.layout.audit_log.read_text().split("\n")
        return [json.loads(line) for line in lines]

    def start(self, name: str) -> None:
        """Start a component, and wait until it works.

        After the API server, the controllers are restarted too. By themselves they would retry ever less often, up to a
        minute apart (client-go's reflectors), and do nothing in the meantime.
        """
        component = self.components[name]
        component.start()
        if name == "kube-apiserver":
            component.until(lambda: self._responds("/readyz", bool), "ready")
            for controller in filter(lambda each: self.components[each].is_running, CONTROLLERS):
                self.components[controller].kill()
                self.start(controller)
        elif name == "kube-controller-manager":
            component.until(
                lambda: self._responds("/api/v1/namespaces/default/serviceaccounts/default", bool), "at work"
            )
        elif name.startswith("node-"):
            component.until(lambda: self.has_ready_node(name), "registered")

    def has_ready_node(self, name: str) -> bool:
        return self._responds(f"/api/v1/nodes/{name}", _is_ready)

    def end(self) -> None:
        """End every component. The nodes come first, since they end their containers."""
        for component in reversed(self.components.values()):
            component.end()

    def _responds(self, path: str, is_expected: Callable[[Any], bool]) -> bool:
        """Whether the API server responds to this request with 200 and the expected body."""
        try:
            response = self.api("admin").get(path)
        except OSError, http.client.HTTPException:
            return False
        return response.status == 200 and is_expected(response.body)


def _is_ready(node: Mapping[str, Any]) -> bool:
    conditions = node["status"].get("conditions", ())
    return any(each["type"] == "Ready" and each["status"] == "True" for each in conditions)


@contextmanager
def control_plane(
    directory: Path,
    *,
    nodes: int = 1,
    images: Path = IMAGES,
    address: str = LOOPBACK,
    programs: Path | None = None,
    flags: Mapping[str, Sequence[str]] | None = None,
) -> Iterator[ControlPlane]:
    """A working control plane with its files in this directory. All its processes end with the block."""
    api_port, etcd_port, peer_port = free_ports(3)
    layout = Layout(directory.resolve(), api_port, etcd_port, peer_port, nodes, images, address, programs, flags or {})
    _write_files(layout)
    plane = ControlPlane(layout)
    try:
        for name in plane.components:
            plane.start(name)
        yield plane
    finally:
        plane.end()


def _write_files(layout: Layout) -> None:
    layout.certificate.parent.mkdir(parents=True, exist_ok=True)
    key = subprocess.run([built(), "key"], check=True, capture_output=True).stdout
    (layout.directory / "sa.key").write_bytes(key)
    users = "".join(f'{user},{user},{user},"{group}"\n' for user, group in GROUPS.items())
    (layout.directory / "tokens.csv").write_text(users)
    (layout.directory / "audit-policy.json").write_text(json.dumps(AUDIT_POLICY))
    for user in GROUPS:
        layout.kubeconfig(user).write_text(json.dumps(kubeconfig(layout, user)))


def kubeconfig(layout: Layout, user: str) -> Mapping[str, object]:
    server = f"https://{layout.address}:{layout.api_port}"
    cluster = {"server": server, "certificate-authority": str(layout.certificate)}
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "test",
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": user, "user": {"token": user}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": user}}],
    }


def commands(layout: Layout) -> Mapping[str, list[str]]:
    """The arguments of every component, by name."""
    administrator = ["--kubeconfig", str(layout.kubeconfig("admin"))]
    key = str(layout.directory / "sa.key")
    unlimited = ["--leader-elect=false", "--secure-port=0", "--kube-api-qps=500", "--kube-api-burst=1000"]
    authority = ["--service-account-private-key-file", key, "--root-ca-file", str(layout.certificate)]
    plugins = f"--flex-volume-plugin-dir={layout.directory}/volume-plugins"  # or it creates one under /usr
    components = {
        "etcd": _etcd(layout),
        "kube-apiserver": _api_server(layout, key),
        "kube-controller-manager": [*administrator, *unlimited, *authority, plugins],
        "kube-scheduler": [*administrator, *unlimited],
    }
    command = {name: [name, *flags, *layout.flags.get(name, ())] for name, flags in components.items()}
    for number in range(layout.nodes):
        name, logs = f"node-{number}", str(layout.directory / f"pods-{number}")
        command[name] = ["node", *administrator, "--name", name, "--logs", logs, "--images", str(layout.images)]
        command[name] += ["--subnet", str(loopback_subnet(number))]
    return command


def _etcd(layout: Layout) -> list[str]:
    """A single member without fsync, since its durability is not tested."""
    url, peer = (f"http://127.0.0.1:{port}" for port in (layout.etcd_port, layout.etcd_peer_port))
    urls = ["--listen-client-urls", url, "--advertise-client-urls", url]
    peers = ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", f"default={peer}"]
    return ["--data-dir", str(layout.directory / "etcd"), *urls, *peers, "--unsafe-no-fsync", "--log-level=error"]


def _api_server(layout: Layout, key: str) -> list[str]:
    tokens, certificates = layout.directory / "tokens.csv", layout.certificate.parent
    serving = [f"--bind-address={layout.address}", f"--secure-port={layout.api_port}", "--cert-dir", str(certificates)]
    accounts = ["--service-account-key-file", key, "--service-account-signing-key-file", key]
    rights = ["--token-auth-file", str(tokens), "--authorization-mode=Node,RBAC"]
    cluster = [
        "--service-account-issuer=https://kubernetes.default.svc",
        f"--service-cluster-ip-range={SERVICE_NETWORK}",
    ]
    storage = ["--etcd-servers", f"http://127.0.0.1:{layout.etcd_port}"]
    if layout.address == LOOPBACK:  # no Service may lead there
        cluster.append("--endpoint-reconciler-type=none")
    else:
        cluster += [f"--advertise-address={layout.address}", "--kubelet-preferred-address-types=InternalIP"]
    policy = str(layout.directory / "audit-policy.json")
    audit = ["--audit-policy-file", policy, "--audit-log-path", str(layout.audit_log)]
    return [*serving, *accounts, *rights, *cluster, *storage, *audit]
