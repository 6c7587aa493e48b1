"""Real container engines that the tests start themselves, each on a host of its own.

A host is a set of namespaces and control groups, with its own /run and /var/lib and no route out. So it cannot reach an
engine of this machine, and all its containers end with it. From outside, only its engine's socket can be reached.
"""

from __future__ import annotations

import http.client
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

from tests.e2e.kubelet.support import images, isolation
from tests.e2e.support.image import PROJECT_ROOT
from tests.support.processes import Process
from tests.timing import HANG_SECONDS

BUSYBOX: Final = "busybox:1"
DOCKER: Final = Path(sys.prefix, "docker/usr")
"""Debian's packages, unpacked by the Makefile. Installing them would start an engine on this machine."""

# Podman would raise the limits, which is not allowed on every machine, even for root.
_PODMAN_CONFIGURATION: Final = """
[containers]
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
log_driver = "k8s-file"
[network]
network_backend = "cni"
network_config_dir = "/run/networks"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
"""
REGISTRY: Final = "127.0.0.1:5001"
NOBODY: Final = 65534
"""The user of rootless Podman."""


class RealEngine:
    """Podman's service or dockerd. `inside` goes before a command that is to run on its host."""

    def __init__(self, kind: str, directory: Path, init_pid: int) -> None:
        self.kind, self.directory = kind, directory
        self.socket = directory / "engine.sock"
        self.environment = {"DOCKER_HOST": f"unix://{self.socket}", "DOCKER_CONFIG": str(directory / "client")}
        self.inside = ["nsenter", f"--target={init_pid}", *_namespaces()]
        (directory / "client").mkdir()
        (directory / "containers.conf").write_text(_PODMAN_CONFIGURATION)
        (directory / "registries.conf").write_text(f'[[registry]]\nlocation = "{REGISTRY}"\ninsecure = true\n')
        (directory / "daemon.json").write_text(json.dumps({"deprecated-key-path": "/run/key.json"}))
        self._variables = self.environment | {
            "PATH": f"{DOCKER}/bin:{DOCKER}/sbin:/usr/sbin:/usr/bin:/sbin:/bin",
            "HOME": str(directory),
            "CONTAINERS_CONF": str(directory / "containers.conf"),
            "CONTAINERS_REGISTRIES_CONF": str(directory / "registries.conf"),
        }
        address = self.environment["DOCKER_HOST"]
        if kind != "docker":
            user = self._set_up_user() if kind == "rootless" else []
            command = [*user, "podman", "--storage-driver=vfs", "system", "service", "--time=0", address]
        else:
            command = ["dockerd", f"--host={address}", f"--config-file={directory}/daemon.json"]
            command += ["--containerd=/run/containerd/containerd.sock", "--iptables=false"]
        self._command = command
        self._service = self.process(*command)

    def process(self, *command: str) -> Process:
        """A long-running command on the engine's host, not started yet."""
        return Process([*self.inside, *command], self.directory / f"{command[0]}.log", env=self._variables)

    def run(self, *command: str | Path, **variables: str) -> str:
        """The output of a command on the engine's host, which must succeed."""
        options = {"env": self._variables | variables, "text": True, "timeout": 4 * HANG_SECONDS}
        ended = subprocess.run([*self.inside, *command], capture_output=True, check=False, **options)
        assert ended.returncode == 0, ended.stdout + ended.stderr
        return ended.stdout

    def start(self, *, live_restore: bool = True) -> None:
        self._service = self.process(*self._command, *["--live-restore"] * (live_restore and self.kind == "docker"))
        self.socket.unlink(missing_ok=True)
        self._service.start().until(self._responds, f"{self.kind} responds")

    def kill(self) -> None:
        """Kill the engine's service. Its containers go on."""
        kill_inside(self._service)

    def stop(self) -> None:
        """End the engine's service as systemd does. Docker without `live_restore` stops its containers."""
        os.kill(_child(self._service), signal.SIGTERM)
        self._service.exit_code()

    def start_unrecorded(self, container: str) -> None:
        """Start a container as an engine does that dies before it has written the start down."""
        if self.kind == "podman":
            self.call("POST", f"/libpod/containers/{container}/init")
            self.run("runc", "start", container)
            return
        before = self._record(container).read_bytes()
        self.call("POST", f"/containers/{container}/start")
        self._restart_with_record(container, before)

    def forget_start(self, container: str) -> None:
        """Restart Docker without its knowledge that this container, which runs, was started."""
        record = json.loads(self._record(container).read_bytes())
        record |= {"State": {}, "HasBeenStartedBefore": False, "LogPath": ""}
        self._restart_with_record(container, json.dumps(record).encode())

    def call(self, method: str, path: str, body: object = None, headers: Mapping[str, str] | None = None) -> Any:
        """The body of a successful response: its value if it is JSON, else its bytes."""
        connection = http.client.HTTPConnection("engine")
        with socket.socket(socket.AF_UNIX) as connection.sock:
            connection.sock.settimeout(4 * HANG_SECONDS)
            connection.sock.connect(str(self.socket))
            content = json.dumps(body) if isinstance(body, dict) else body
            connection.request(method, f"/v1.41{path}", content, headers or {"Content-Type": "application/json"})
            with connection.getresponse() as response:
                content = response.read()
        assert response.status < 400, (response.status, content)
        try:
            return json.loads(content)
        except ValueError:
            return content

    def load_busybox(self, name: str, *entrypoint: str) -> None:
        archive = self.directory / "image.tar"
        images.write_busybox(archive, name if "/" in name else f"docker.io/library/{name}", list(entrypoint))
        self.load(archive)

    def load(self, archive: Path) -> None:
        self.call("POST", "/images/load", archive.read_bytes(), {"Content-Type": "application/x-tar"})

    def names(self, prefix: str = "") -> list[str]:
        """The names of all containers that begin like this."""
        names = (each["Names"][0][1:] for each in self.call("GET", "/containers/json?all=1") if each["Names"])
        return sorted(name for name in names if name.startswith(prefix))

    def has_none(self, prefix: str = "") -> bool:
        """Whether it is certain that there is no such container. Podman cannot list while one is half removed."""
        with suppress(AssertionError):
            return not self.names(prefix)
        return False

    def inspect(self, name: str) -> dict[str, Any]:
        return self.call("GET", f"/containers/{name}/json")

    def _record(self, container: str) -> Path:
        return self.directory / f"var/lib/docker/containers/{container}/config.v2.json"

    def _restart_with_record(self, container: str, content: bytes) -> None:
        self.kill()
        self._record(container).write_bytes(content)
        self.start()

    def _set_up_user(self) -> list[str]:
        """Give `NOBODY` a home and subordinate ids on this host. Returns what makes a command run as that user."""
        assert shutil.which("newuidmap"), "on Debian: apt-get install uidmap"
        os.chown(self.directory, NOBODY, NOBODY)
        self.directory.chmod(0o711)
        (ids := self.directory / "subordinate-ids").write_text("nobody:200000:65536\n")
        for file in ("/etc/subuid", "/etc/subgid"):
            self.run("mount", "--no-mtab", "--bind", ids, file)
        self.run("install", "--directory", f"--owner={NOBODY}", "--mode=700", f"/run/user/{NOBODY}", "/run/networks")
        # A user may mount /proc only if the host has one of which nothing is covered. `isolation` covers /proc/sys.
        self.run("install", "--directory", "--mode=700", "/run/private", "/run/private/proc")
        self.run("mount", "--no-mtab", "--types=proc", "proc", "/run/private/proc")
        user = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
        return [*user, "env", "--chdir=/", f"XDG_RUNTIME_DIR=/run/user/{NOBODY}"]

    def _responds(self) -> bool:
        with suppress(OSError):
            return self.call("GET", "/_ping") == b"OK"
        return False


@contextmanager
def real_engine(kind: str) -> Iterator[RealEngine]:
    """A running engine, "podman", "rootless" (also Podman) or "docker", that has the image `BUSYBOX`."""
    assert shutil.which("busybox"), "on Debian: apt-get install busybox-static"
    with (
        tempfile.TemporaryDirectory(prefix="engine-") as folder,  # the path of a socket must be short
        isolation.isolating(_namespaces()) as prefix,
        Process([*prefix, sys.executable, "-m", __name__, folder], Path(folder, "host.log"), cwd=PROJECT_ROOT) as host,
    ):
        host.expect_log("isolated")
        engine = RealEngine(kind, Path(folder), _child(host))
        containerd = engine.process("containerd", "--config", f"{folder}/containerd.toml")
        try:
            if kind == "docker":
                Path(folder, "containerd.toml").write_text('disabled_plugins = ["cri", "opt"]')
                containerd.start().expect_log("successfully booted")
            engine.start()
            engine.load_busybox(BUSYBOX)
            yield engine
        finally:
            engine.kill()
            kill_inside(containerd)
            kill_inside(host)


def kill_inside(process: Process) -> None:
    """Kill the command that nsenter or unshare has started, and wait for both."""
    if process.is_running:
        os.kill(_child(process), signal.SIGKILL)
        process.exit_code()


def _child(process: Process) -> int:
    return int(subprocess.check_output(["pgrep", "--parent", str(process.pid)]))


def _namespaces() -> list[str]:
    """With cgroup v2, a group that has processes cannot give limits to groups below it, so it cannot be the root."""
    return [each for each in isolation.NAMESPACES if each != "--cgroup" or isolation.hierarchies()]


def _be_init(directory: Path) -> None:
    isolation.enter(directory)
    subprocess.run(["mount", "--no-mtab", "--types=tmpfs", "tmpfs", "/dev/shm"], check=True)  # Podman's locks
    subprocess.run(["busybox", "ip", "link", "set", "lo", "up"], check=True)
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # the kernel then reaps orphans
    os.write(1, b"isolated\n")
    signal.pause()


if __name__ == "__main__":
    _be_init(Path(sys.argv[1]))
