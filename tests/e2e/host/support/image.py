"""Builds the guest's disk, and caches it: Debian with systemd, container engines, cron, Postfix and our dependencies.

    python -m tests.e2e.host.support.image      build it if it is missing (it takes minutes), and print its path

Packages come from the sources that this machine's apt and pip are configured with. The disk has nothing of the working
tree, so it is only built again after a change to its packages, its files, the lock file or the kernel.
"""

from __future__ import annotations

import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

from tests.support import local_python

REPOSITORY = Path(__file__).parents[4]
LOCK = REPOSITORY / "requirements.lock"
KERNEL = Path("/usr/bin/linux.uml")
MODULES = Path("/usr/lib/uml/modules")

SUITE = "trixie"
PACKAGES = (
    "systemd-sysv,dbus,kmod,sudo,procps,iproute2,iptables,tzdata,ca-certificates,busybox-static,"
    "docker.io,docker-cli,podman,crun,cron,postfix,needrestart"
)
AGENT_UNIT = """
[Service]
ExecStartPre=mount --mkdir --types hostfs none /shared
ExecStart=python3 -I /shared/programs/agent.py
Environment=HOME=%h LANG=C.UTF-8 PATH=/opt/slimjobs/bin:/usr/local/bin:/usr/sbin:/usr/bin
OOMScoreAdjust=-1000
OOMPolicy=continue
StandardError=kmsg+console
[Install]
WantedBy=multi-user.target
"""
FILES = {
    "etc/systemd/system/agent.service": AGENT_UNIT,
    "etc/hostname": "guest\n",
    "etc/hosts": "127.0.0.1 localhost guest\n",
    "etc/resolv.conf": "",
    "etc/machine-id": "0123456789abcdef" * 2 + "\n",  # without one, the first boot enables every unit
    "etc/pip.conf": "[global]\nno-index = true\nfind-links = /wheels\nquiet = 1\n",
    # The kernel lacks nftables for IP, so the engines' bridges need the older iptables.
    "etc/containers/containers.conf": '[network]\nfirewall_driver = "iptables"\n',
}
# Its arguments are the dependencies of slimjobs. No engine or timer stays enabled: a test starts what it needs.
SETUP = r"""
update-alternatives --quiet --set iptables /usr/sbin/iptables-legacy
update-alternatives --quiet --set ip6tables /usr/sbin/ip6tables-legacy
rm -r /etc/systemd/system/*.wants
systemctl --quiet enable agent
# Starting a process is slow in the guest, so leave out what it does not need.
rm /usr/lib/systemd/system-generators/*
for unit in getty.target {dev-mqueue,run-lock,tmp,sys-kernel-config,sys-fs-fuse-connections}.mount \
    {modprobe@,kmod-static-nodes,ldconfig}.service \
    systemd-{binfmt,logind,modules-load,random-seed,remount-fs,sysusers,user-sessions}.service \
    systemd-{journal-catalog-update,tmpfiles-setup-dev,tmpfiles-setup-dev-early,update-done}.service
do ln -sf /dev/null /etc/systemd/system/$unit; done
python3 -m compileall -q -x /test/ /usr/local/lib/python3.*/
python3 -m venv /opt/slimjobs
/opt/slimjobs/bin/pip install "$@"
mkdir -p /srv/busybox/bin /srv/busybox/tmp
cp /bin/busybox /srv/busybox/bin
chroot /srv/busybox /bin/busybox --install -s /bin
"""


def built() -> Path:
    """The disk, built if it is not in the cache."""
    if os.geteuid() or not (KERNEL.exists() and shutil.which("mmdebstrap") and shutil.which("mke2fs")):
        raise RuntimeError("the guest needs root, and: apt-get install user-mode-linux mmdebstrap e2fsprogs")
    inputs = (
        repr((SUITE, local_python.VERSION, PACKAGES, FILES, SETUP)).encode() + LOCK.read_bytes() + KERNEL.read_bytes()
    )
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "slimjobs-test-host"
    disk = cache / f"{hashlib.sha256(inputs).hexdigest()[:16]}.raw"
    if not disk.exists():
        sys.stderr.write(f"building {disk}: once, some minutes\n")
        cache.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=cache) as folder:
            root, unfinished = Path(folder, "root"), Path(folder, "disk")
            _install_debian(root)
            local_python.install_python(root)
            _configure(root)
            _run("mke2fs", "-qF", "-t", "ext4", "-E", "lazy_itable_init=0", "-d", root, unfinished, "6G")
            unfinished.rename(disk)
    return disk


def _install_debian(root: Path) -> None:
    mirrors = _run("apt-get", "indextargets", "--format=$(REPO_URI)", "Label: Debian").split()
    options = ["--mode=root", "--variant=apt", "--dpkgopt=force-unsafe-io", f"--include={PACKAGES}"]
    # In these namespaces, an interrupted build leaves no mount or process behind.
    _run("unshare", "--mount", "--pid", "--kill-child", "mmdebstrap", *options, SUITE, root, *mirrors[:1])
    shutil.copytree(MODULES, root / "usr/lib/modules", symlinks=True, dirs_exist_ok=True)


def _configure(root: Path) -> None:
    for name, text in FILES.items():
        (root / name).unlink(missing_ok=True)
        (root / name).parent.mkdir(exist_ok=True)
        (root / name).write_text(text)
    inside = ["env", "-i", "PATH=/usr/local/bin:/usr/sbin:/usr/bin", "chroot", root]
    version = _run(*inside, "python3", "--version").split()[1]
    wheels = ["--no-deps", "--only-binary=:all:", f"--python-version={version}", f"--dest={root}/wheels"]
    _run(sys.executable, "-m", "pip", "download", "--disable-pip-version-check", *wheels, "--requirement", LOCK)
    project = tomllib.loads((REPOSITORY / "pyproject.toml").read_text())["project"]
    _run(*inside, "bash", "-ec", SETUP, "setup", *project["dependencies"])


def _run(*command: str | Path) -> str:
    return subprocess.check_output(command, text=True)


if __name__ == "__main__":
    sys.stdout.write(f"{built()}\n")
