"""The image as users have it: `make image` builds the real Dockerfile, and podman runs it like the container of a pod.

No registry is used. The Dockerfile's base image is made from Debian packages that are unpacked, but not configured, and
conda-forge's Python. As in the original, its standard library has no bytecode. Everything is in a separate store.
"""

from __future__ import annotations

import ast
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from configparser import RawConfigParser
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NamedTuple

from tests.e2e.support.manifests import one, read
from tests.support.local_python import install_python

PROJECT_ROOT: Final = Path(__file__).parents[3]
NEEDED: Final = ("podman", "apt-get", "dpkg-deb", "micromamba")
INSTALL: Final = "apt-get install --no-install-recommends podman runc"
BASE: Final = ("coreutils", "dash", "tzdata")
CERTIFICATES: Final = Path("/etc/ssl/certs/ca-certificates.crt")
# podman would raise these limits, which is not allowed on every machine, even for root.
LIMITS: Final = ("--ulimit=nofile=1024:1024", "--ulimit=nproc=1024:1024")


class Image(NamedTuple):
    """An image, and the podman command with its store."""

    podman: Sequence[str]
    name: str

    def command(self, *options: str, program: str = "") -> list[str]:
        """The command that starts a container with these options, in the host's network. Its arguments follow."""
        entrypoint = [f"--entrypoint={program}"] if program else []
        own = ["--rm", "--network=host", "--http-proxy=false", "--pull=never", *LIMITS]
        return [*self.podman, "run", *own, *options, *entrypoint, self.name]

    def run(self, *arguments: str, options: Sequence[str] = (), program: str = "") -> subprocess.CompletedProcess[str]:
        """Run a container that must end by itself with exit code 0."""
        command = [*self.command(*options, program=program), *arguments]
        return subprocess.run(command, capture_output=True, text=True, check=True)

    @contextmanager
    def files(self) -> Iterator[Path]:
        root = subprocess.run([*self.podman, "image", "mount", self.name], capture_output=True, text=True, check=True)
        try:
            yield Path(root.stdout.strip())
        finally:
            subprocess.run([*self.podman, "image", "umount", self.name], capture_output=True, check=True)


@contextmanager
def built_image(directory: Path) -> Iterator[Image]:
    """The image that the manifests name, built in this directory. Everything is removed afterwards."""
    missing = [program for program in NEEDED if shutil.which(program) is None]
    assert missing == [], f"there is no {', '.join(missing)}; on Debian: {INSTALL}"
    assert os.geteuid() == 0, "podman builds and runs the image as root here"
    podman = ["podman", f"--root={directory}/store", f"--runroot={directory}/run"]
    try:
        yield build(podman, directory, PROJECT_ROOT)
    finally:
        subprocess.run([*podman, "rmi", "--all", "--force"], capture_output=True, check=False)
        shutil.rmtree(directory)


def _import_base(podman: Sequence[str], directory: Path, dockerfile: Path) -> None:
    """Create the Dockerfile's base image, under its name, from this machine's Debian packages."""
    [(name, version)] = set(re.findall(r"^FROM (python:([\d.]+)\S*)", dockerfile.read_text(), re.M))
    root = directory / "base"
    for package in _packages(directory / "apt"):
        subprocess.run(["dpkg-deb", "--extract", package, root], check=True)
    install_python(root, version)
    for cache in list(root.glob("usr/local/lib/**/__pycache__")):
        shutil.rmtree(cache)
    trusted = root / CERTIFICATES.relative_to("/")
    trusted.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(CERTIFICATES, trusted)
    archive = directory / "base.tar"
    subprocess.run(["tar", "--create", "--file", archive, "--directory", root, "."], check=True)
    path = "--change=ENV PATH=/usr/local/bin:/usr/bin:/bin"
    subprocess.run([*podman, "import", "--quiet", path, archive, name], check=True)


def _packages(directory: Path) -> list[Path]:
    """Download the packages of the base with their dependencies, from this machine's package sources."""
    paths = {"Dir::State": directory / "state", "Dir::Cache": directory / "cache", "Dir::State::status": "/dev/null"}
    options = [f"--option={name}={value}" for name, value in {**paths, "APT::Sandbox::User": "root"}.items()]
    for folder in ("state", "cache"):
        (directory / folder).mkdir(parents=True)
    install = ["--yes", "--no-install-recommends", "--download-only", "install", *BASE]
    for command in (["update"], install):
        subprocess.run(["apt-get", "--quiet=2", *options, *command], check=True)
    return sorted(directory.glob("cache/archives/*.deb"))


def build(podman: Sequence[str], directory: Path, tree: Path) -> Image:
    """Run `make image` in a source tree, with this machine's pip configuration, on the base that the tree names."""
    with tempfile.TemporaryDirectory(dir=directory) as scratch:
        _import_base(podman, Path(scratch), tree / "deploy/Dockerfile")
    configuration = directory / "pip.conf"
    named = _write_pip_configuration(configuration)
    options = ["--isolation=chroot", "--network=host", "--pull=never", "--layers=false"]
    options += [f"--secret=id=pip.conf,src={configuration}", *(f"--volume={each}:{each}:ro" for each in named)]
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("MAKE", "MFLAGS"))}
    make = ["make", "image", f"ENGINE={' '.join(podman)}", f"ARGS={' '.join(options)}"]
    subprocess.run(make, cwd=tree, env=environment, check=True)
    nodes = one(read(tree / "deploy/kubernetes/base/nodes.yaml"), "StatefulSet", "slimfaas")
    [container] = nodes["spec"]["template"]["spec"]["containers"]
    return Image(podman, container["image"])


def _write_pip_configuration(file: Path) -> set[Path]:
    """Write this machine's pip configuration, from files and variables. Returns the files and folders that it names."""
    listed = subprocess.run([sys.executable, "-m", "pip", "config", "list"], capture_output=True, text=True, check=True)
    configuration = RawConfigParser()
    named = set()
    for line in listed.stdout.splitlines():
        key, _, value = line.partition("=")
        section, _, option = key.rpartition(".")
        section = section.replace(":env:", "global")
        if not configuration.has_section(section):
            configuration.add_section(section)
        configuration.set(section, option, ast.literal_eval(value))
        named |= {Path(word) for word in ast.literal_eval(value).split() if word[0] == "/" and Path(word).exists()}
    with file.open("w") as written:
        configuration.write(written)
    return named
