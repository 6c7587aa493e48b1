"""The images of the real cluster, as archives that containerd imports. None comes from a registry."""

from __future__ import annotations

import hashlib
import io
import json
import platform
import subprocess
import sys
import tarfile
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from tests.e2e.support.image import PROJECT_ROOT, Image, build, built_image
from tests.support.builds import LAST_CODE

BUSYBOX: Final = Path("/bin/busybox")
PAUSE: Final = "localhost/pause:1"
FIBONACCI: Final = "localhost/fibonacci-batch:1"
NODE: Final = "localhost/slimjobs:test"
RELEASED_NODE: Final = "localhost/slimjobs:released"
ARCHITECTURES: Final = {"x86_64": "amd64", "aarch64": "arm64"}


def write_archives(directory: Path) -> None:
    """Write the images of the nodes, of the tests' jobs, and of the container that holds the namespaces of a pod."""
    fibonacci = "a=0 b=1; for _ in $(seq $0); do b=$((a + b)); a=$((b - a)); done; echo $a"
    write_busybox(directory / "busybox.tar", "busybox:1", [])
    write_busybox(directory / "fibonacci.tar", FIBONACCI, ["sh", "-c", fibonacci])
    write_busybox(directory / "pause.tar", PAUSE, ["sh", "-c", "trap exit TERM; sleep 86400 & wait"])
    (directory / "build").mkdir()
    with built_image(directory / "build") as image:
        _save(image, NODE, directory / "slimjobs.tar")
        released = build(image.podman, directory / "build", released_tree(directory / "build" / "release"))
        _save(released, RELEASED_NODE, directory / "released.tar")


def released_tree(directory: Path) -> Path:
    """Extract the files of the last release into this new directory, and return it."""
    directory.mkdir()
    archive = subprocess.check_output(["git", "archive", LAST_CODE.commit, ":!tests", ":!docs"], cwd=PROJECT_ROOT)
    subprocess.run(["tar", "--extract", "--directory", directory], input=archive, check=True)
    return directory


def _save(image: Image, name: str, archive: Path) -> None:
    subprocess.run([*image.podman, "tag", image.name, name], check=True)
    subprocess.run([*image.podman, "save", "--quiet", f"--output={archive}", name], check=True)


def write_busybox(archive: Path, name: str, entrypoint: list[str]) -> None:
    """Write an image of this machine's static busybox, in the format of `docker save`."""
    programs = subprocess.run([BUSYBOX, "--list"], capture_output=True, text=True, check=True).stdout.split()
    layer = _tar(
        {"bin/busybox": BUSYBOX.read_bytes()}, {f"bin/{each}": "busybox" for each in {*programs} - {"busybox"}}
    )
    configuration = {
        "architecture": ARCHITECTURES[platform.machine()],
        "os": "linux",
        "config": {"Env": ["PATH=/bin"], "Entrypoint": entrypoint, "Cmd": [] if entrypoint else ["sh"]},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
    }
    manifest = [{"Config": "configuration.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
    documents = {"configuration.json": configuration, "manifest.json": manifest}
    archive.write_bytes(
        _tar({"layer.tar": layer} | {key: json.dumps(each).encode() for key, each in documents.items()}, {})
    )


def _tar(files: Mapping[str, bytes], links: Mapping[str, str]) -> bytes:
    written = io.BytesIO()
    with tarfile.open(fileobj=written, mode="w") as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.size, member.mode = len(content), 0o755
            archive.addfile(member, io.BytesIO(content))
        for name, target in links.items():
            member = tarfile.TarInfo(name)
            member.type, member.linkname = tarfile.SYMTYPE, target
            archive.addfile(member)
    return written.getvalue()


if __name__ == "__main__":
    write_archives(Path(sys.argv[1]))
