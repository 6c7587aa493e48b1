"""The benchmark of many jobs has a valid request for every route, also for a new one."""

import pytest

from slimjobs.http.routes.table import ROUTES
from tests.bench.many_jobs.installation import installation
from tests.bench.many_jobs.routes import NOT_TIMED
from tests.bench.many_jobs.run import route_costs

pytestmark = pytest.mark.slow


def test_every_route_accepts_its_request(tmp_path):
    with installation(tmp_path, 50) as site:
        timed = dict(route_costs(site))
    assert {*timed, *NOT_TIMED} == {f"{route.method} {route.path}" for route in ROUTES}
