"""The last release has stored that `payroll` was removed, and has let its schedule start `Default`. That ends."""

import pytest

from tests.compatibility.public_surface import clock_after, open_archive
from tests.compatibility.releases import LAST_RELEASE, Archive

pytestmark = pytest.mark.slow

SCHEDULE = "/job-schedules/payroll/monthly"


@pytest.mark.parametrize("hold_level", ["false", "true"])
def test_schedule_of_the_removed_job_is_reported_and_starts_nothing(hold_level, tmp_path):
    archive = Archive(LAST_RELEASE, "stopped.tar.gz")
    settings = {"SlimData__HoldEventLevel": hold_level, **clock_after(archive)}
    with open_archive(archive, archive.unpack(tmp_path), **settings) as cluster:

        def is_reported():
            return "The job 'payroll' was removed" in cluster.request("GET", "/attention").text

        cluster.until(is_reported, "the problem of the schedule")
        assert cluster.request("POST", f"{SCHEDULE}/run").status == 409
        assert cluster.request("DELETE", SCHEDULE).status == 204
        cluster.until(lambda: not is_reported(), "the end of the problem")
