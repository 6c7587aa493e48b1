"""The official client is imported without its models, and only when it is needed."""

from __future__ import annotations

import base64
import json
import subprocess
import sys
from typing import Final

import pytest

from tests.support.ports import free_port

LOADED: Final = """
import resource, sys
import trio, msgspec
before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
{program}
grown = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before
print(grown, *(name for name in sys.modules if name.partition(".")[0] in ("kubernetes", "urllib3")))
"""
LEAN: Final = "from slimjobs.core.orchestrators.kubernetes.api_server.lean_client import lean_client; lean_client()"
MOST_KIB: Final = 8 * 1024


def loaded(program: str) -> tuple[int, set[str]]:
    """How many KiB the process grew, and which modules of the client and of urllib3 it has loaded."""
    command = [sys.executable, "-W", "error", "-c", LOADED.format(program=program)]
    grown, *modules = subprocess.run(command, check=True, capture_output=True, text=True).stdout.split()
    return int(grown), set(modules)


def test_client_loads_no_models() -> None:
    grown, modules = loaded(LEAN)
    assert {"kubernetes.client.configuration", "kubernetes.config.incluster_config"} <= modules
    assert not {name for name in modules if name.startswith(("kubernetes.client.models", "kubernetes.client.api."))}
    assert grown < MOST_KIB


@pytest.mark.slow
def test_client_loads_the_table_of_its_models_only_on_demand() -> None:
    assert "kubernetes.client" not in loaded(f"{LEAN}.configuration()")[1]
    program = (
        f"{LEAN}; import kubernetes.client as c; assert c.Configuration is lean_client().configuration; c.ApiException"
    )
    assert "kubernetes.client.exceptions" in loaded(program)[1]


def test_client_loads_no_urllib3() -> None:
    _, modules = loaded(f"{LEAN}.configuration(); lean_client().failures")
    assert {name for name in modules if name.startswith("urllib3")} == set()


@pytest.mark.slow
def test_unreachable_identity_provider_of_a_kubeconfig_is_an_expected_error(tmp_path) -> None:
    """The loader of a kubeconfig needs the real urllib3, although the client's settings got a placeholder."""
    claims = base64.urlsafe_b64encode(b'{"exp": 1}').decode().rstrip("=")
    provider = {
        "id-token": f"e30.{claims}.e30",
        "idp-issuer-url": f"http://127.0.0.1:{free_port()}",
        "client-id": "slimjobs",
        "client-secret": "secret",
        "refresh-token": "token",
    }
    kubeconfig = {
        "current-context": "test",
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "clusters": [{"name": "test", "cluster": {"server": "http://127.0.0.1:1"}}],
        "users": [{"name": "test", "user": {"auth-provider": {"name": "oidc", "config": provider}}}],
    }
    (path := tmp_path / "kubeconfig").write_text(json.dumps(kubeconfig))
    program = f"""
from slimjobs.core.orchestrators.kubernetes.api_server.access import AccessUnusable, KubeconfigAccess
try:
    KubeconfigAccess({str(path)!r}).load()
except AccessUnusable as error:
    print(error)
"""
    assert "Connection refused" in subprocess.check_output([sys.executable, "-c", program], text=True)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("module", ["slimjobs.core.orchestrators.kubernetes", "slimjobs.deploy.server.serve"])
def test_client_is_imported_lazily(module: str) -> None:
    assert loaded(f"import {module}")[1] == set()
