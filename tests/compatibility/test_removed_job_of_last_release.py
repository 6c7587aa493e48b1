"""A release has stored that `payroll` was removed. Its schedule starts nothing, though 0.10.0 let it run `Default`."""

import pytest

from tests.compatibility.public_surface import clock_after, open_archive
from tests.compatibility.releases import RELEASE_OF, Archive
from tests.support.builds import ELEVENTH_CODE, TENTH_CODE

pytestmark = pytest.mark.slow

SCHEDULE = "/job-schedules/payroll/monthly"


@pytest.mark.parametrize("code", [TENTH_CODE, ELEVENTH_CODE], ids=str)
def test_schedule_of_the_removed_job_is_reported_and_starts_nothing(code, tmp_path):
    archive = Archive(RELEASE_OF[code], "stopped.tar.gz")
    with open_archive(archive, archive.unpack(tmp_path), **clock_after(archive)) as cluster:

        def is_reported():
            return "The job 'payroll' was removed" in cluster.request("GET", "/attention").text

        cluster.until(is_reported, "the problem of the schedule")
        assert cluster.request("POST", f"{SCHEDULE}/run").status == 409
        assert cluster.request("DELETE", SCHEDULE).status == 204
        cluster.until(lambda: not is_reported(), "the end of the problem")
