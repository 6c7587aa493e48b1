"""Compiles two programs for the tests, and caches them by the content of their sources.

One is the control plane, with all components in a single binary (go/). The other is Helm's engine (helm/).

    python -m tests.cluster.binary      compile what is missing (it takes minutes), and print the paths

The compiler is a wheel from the lock file, since the Go of a distribution may be years too old.
It fetches the modules of go.sum, which contains their hashes, as this machine's
Go is configured to, and needs no C compiler.
"""

from __future__ import annotations

import hashlib
import os
import subprocess
import sys
import sysconfig
from collections.abc import Callable
from pathlib import Path
from typing import Final

SOURCES: Final = Path(__file__).parent / "go"
# It uses the same versions of modules as go/, so that common ones are compiled once.
HELM: Final = Path(__file__).parent / "helm"
KUBERNETES: Final = "1.38.0"  # as in go.mod; the API server reports it to clients


def built(sources: Path = SOURCES) -> Path:
    """The binary of these sources, compiled if it is not in the cache. Concurrent calls do not disturb each other."""
    binary = cache_path(sources)
    if not binary.exists():
        sys.stderr.write(f"compiling {binary}: once, some minutes\n")
        _install(binary, lambda target: _compile(sources, target))
    return binary


def cache_path(sources: Path) -> Path:
    """Where the binary of these sources is cached, whether it exists or not."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    digest = hashlib.sha256()
    for file in sorted(sources.iterdir()):
        digest.update(f"{file.name}\0{file.stat().st_size}\0".encode() + file.read_bytes())
    return cache / "slimjobs-test-cluster" / digest.hexdigest()[:16]


def _install(binary: Path, compile_to: Callable[[Path], None]) -> None:
    binary.parent.mkdir(parents=True, exist_ok=True)
    partial = binary.with_suffix(f".{os.getpid()}")
    try:
        compile_to(partial)
        partial.rename(binary)
    finally:
        partial.unlink(missing_ok=True)


def _compile(sources: Path, target: Path) -> None:
    version = "k8s.io/component-base/version.git"
    major, minor, _ = KUBERNETES.split(".")
    stamps = {"Version": f"v{KUBERNETES}", "Major": major, "Minor": minor}
    flags = " ".join(["-s", "-w", *(f"-X {version}{name}={value}" for name, value in stamps.items())])
    settings = {"GOTOOLCHAIN": "local", "GOFLAGS": "-mod=readonly -trimpath -buildvcs=false", "CGO_ENABLED": "0"}
    go = Path(sysconfig.get_path("purelib"), "go", "bin", "go")
    # These save a third of the processor time, and do not change the code: fewer garbage collections, no debug
    # information, and one thread for each package.
    settings["GOGC"] = "400"
    command = [str(go), "build", "-gcflags=all=-dwarf=false -c=1", "-ldflags", flags, "-o", str(target), "."]
    subprocess.run(command, cwd=sources, env={**os.environ, **settings, "GOROOT": str(go.parent.parent)}, check=True)


if __name__ == "__main__":
    sys.stdout.writelines(f"{built(sources)}\n" for sources in (SOURCES, HELM))
