"""The rules of a zone come from the newer of the system's data and the package `tzdata`."""

import subprocess
import sys
from importlib import resources

import pytest

from tests.support.processes import environment

MIDNIGHT_IN_TOKYO = """
from slimjobs.core.configuration.cron import Timetable, parse_cron
print(Timetable(parse_cron("0 0 * * *"), "Asia/Tokyo").next_after(1_800_000_000_000) // 3_600_000 % 24)
"""


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("version", "utc_hour"), [("2020a", 15), ("2020a-dirty", 15), ("2999a", 0), ("unknown", 0), (None, 0)]
)
def test_package_wins_only_over_older_data(tmp_path, version, utc_hour):
    """In the system's data, Tokyo has the rules of UTC."""
    (tmp_path / "Asia").mkdir()
    (tmp_path / "Asia/Tokyo").write_bytes(resources.files("tzdata.zoneinfo").joinpath("UTC").read_bytes())
    if version is not None:
        (tmp_path / "tzdata.zi").write_text(f"# version {version}\n")
    variables = environment({"PYTHONTZPATH": f"{tmp_path}/missing:{tmp_path}"})
    assert int(subprocess.check_output([sys.executable, "-c", MIDNIGHT_IN_TOKYO], env=variables)) == utc_hour
