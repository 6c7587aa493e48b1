"""Each test runs against Podman and against Docker. It must leave the engine running."""

import pytest

from tests.e2e.containers.support.engines import real_engine
from tests.support.jobs import HeldJob


@pytest.fixture(scope="module", params=["podman", "docker"])
def engine(request):
    with real_engine(request.param) as running:
        yield running


@pytest.fixture
def held(tmp_path):
    return HeldJob(tmp_path, mounted_at="/shared")
