"""A shared runner behaves like one inside a node. A test that takes one of these fixtures runs against both."""

import pytest

from tests.core.orchestrators.process.support import output_disk, service_world, world
from tests.core.orchestrators.shared.support import shared_world


@pytest.fixture(params=["local", "shared"])
def open_world(request):
    return world.open_world if request.param == "local" else shared_world.open_shared_world


@pytest.fixture(params=["local", pytest.param("shared", marks=pytest.mark.slow)])
def serving(request):
    return service_world.serving if request.param == "local" else shared_world.shared_serving


@pytest.fixture(autouse=True)
def close_outputs():
    yield
    while output_disk.OPEN_OUTPUTS:
        output_disk.OPEN_OUTPUTS.pop().close()
