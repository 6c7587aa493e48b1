"""The official client is imported without its models, and only when it is needed."""

from __future__ import annotations

import subprocess
import sys
from typing import Final

import pytest

LOADED: Final = """
import resource, sys
import trio, msgspec
before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
{program}
grown = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before
print(grown, *(name for name in sys.modules if name.partition(".")[0] == "kubernetes"))
"""
LEAN: Final = "from slimjobs.core.orchestrators.kubernetes.api_server.lean_client import lean_client; lean_client()"
MOST_KIB: Final = 8 * 1024


def loaded(program: str) -> tuple[int, set[str]]:
    """How many KiB the process grew, and which modules of the client it has loaded."""
    command = [sys.executable, "-W", "error", "-c", LOADED.format(program=program)]
    grown, *modules = subprocess.run(command, check=True, capture_output=True, text=True).stdout.split()
    return int(grown), set(modules)


def test_client_loads_no_models() -> None:
    grown, modules = loaded(LEAN)
    assert {"kubernetes.client.configuration", "kubernetes.config.incluster_config"} <= modules
    assert not {name for name in modules if name.startswith(("kubernetes.client.models", "kubernetes.client.api."))}
    assert grown < MOST_KIB


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("module", ["slimjobs.core.orchestrators.kubernetes", "slimjobs.deploy.server.serve"])
def test_client_is_imported_lazily(module: str) -> None:
    assert loaded(f"import {module}")[1] == set()
