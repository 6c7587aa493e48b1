"""The control planes that tests share. Tests that break one, or fill it with Jobs, have their own."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cluster.api import AdminApi
from tests.cluster.control_plane import ControlPlane, control_plane
from tests.e2e.support.limit_scenario import grant_access
from tests.e2e.support.manifests import DEMO, NAMESPACE, Manifest, apply, built, one
from tests.e2e.support.namespaces import await_account, remove_namespace
from tests.scheduling import ONE_AT_A_TIME, is_listed
from tests.support.clocks import avoid_midnight

MIDNIGHT_MARGIN_SECONDS = 240

collect_ignore = ["host", "kubelet"]  # `make e2e-host` and `make e2e-kubelet` name their folder


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--kubeconfig", type=Path, help="the cluster for test_any_cluster.py, instead of the tests' own")
    parser.addoption("--programs", type=Path, help="a folder with kube-apiserver etc., instead of the compiled ones")


def pytest_itemcollected(item: pytest.Item) -> None:
    """With `--dist loadgroup`, one worker runs all tests of a group. Most files are a group of their own."""
    group = "one-at-a-time" if is_listed(item.path, ONE_AT_A_TIME) else f"{item.path.parent.name}.{item.path.stem}"
    item.add_marker(pytest.mark.xdist_group(group))


@pytest.fixture(scope="session")
def kubeconfig(request: pytest.FixtureRequest) -> Path:
    """An administrator's access to the cluster that the command line names, or else to `plane`."""
    named: Path | None = request.config.getoption("--kubeconfig", default=None)
    return named or Path(request.getfixturevalue("plane").kubeconfig("admin"))


@pytest.fixture(scope="session")
def plane(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    """A control plane with one node. Every test must leave it as it was."""
    programs = request.config.getoption("--programs", default=None)
    with control_plane(tmp_path_factory.mktemp("plane"), programs=programs) as running:
        yield running


@pytest.fixture(scope="session")
def quiet_plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    """A control plane that keeps the namespace and rights of `limited_pods`, for tests that start few Jobs."""
    with control_plane(tmp_path_factory.mktemp("quiet-plane")) as running:
        grant_access(running)
        yield running


@pytest.fixture
def admin(plane: ControlPlane) -> AdminApi:
    """Its API server, as a user that may do everything."""
    return plane.api("admin")


@pytest.fixture
def _no_midnight() -> None:
    """The manifests have daily schedules, and a shifted clock would disagree with the times of Kubernetes."""
    avoid_midnight(MIDNIGHT_MARGIN_SECONDS)


@pytest.fixture
def demo(admin: AdminApi, _no_midnight: None) -> Iterator[list[Manifest]]:
    """The objects of the demonstration, applied, with one pod in the StatefulSet."""
    objects = built(DEMO)
    one(objects, "StatefulSet", "slimfaas")["spec"]["replicas"] = 1
    apply(admin, objects)
    await_account(admin, NAMESPACE)
    yield objects
    remove_namespace(admin, NAMESPACE)
