"""`slimjobs replay --what-if` on the directories of real nodes."""

import json

import pytest

from tests.compatibility.releases import FIRST_RELEASE, Archive
from tests.support.jobs import ENDLESS
from tests.support.nodes import configuration, node, slimjobs

pytestmark = pytest.mark.slow

NAP = {"Command": ["/bin/sleep", "0.3"]}


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    """A node has run three runs in one slot."""
    with node(tmp_path_factory.mktemp("what-if") / "data", {"nap": NAP}) as served:
        served.client.request("POST", "/jobs", [{"Name": "nap"}] * 3)
        for row in served.get("/job/nap"):
            served.until_status("nap", row["Id"], "Succeeded")
        served.stop()
    return served.directory


def what_if(directory, *arguments, slots=3):
    file = directory.with_suffix(".json")
    file.write_text(configuration({"nap": NAP | {"NumberParallelJob": slots}}))
    return slimjobs("replay", "--what-if", str(file), "--directory", str(directory), *arguments)


def test_unchanged_configuration_gives_the_record(directory):
    (job,) = json.loads(what_if(directory, "--json", slots=1).stdout)["Jobs"]
    assert job["Simulated"] == job["Recorded"]
    assert job["Recorded"]["WaitMilliseconds"]["Worst"] >= 600


def test_table_shows_both_sides(directory):
    lines = [line.split() for line in what_if(directory, "--from", "1h").stdout.splitlines()]
    assert ["simulated", "3", "0", "0.0s", "0.0s", "0.0s", "3", "0", "0"] in lines
    assert ["Assumptions:"] in lines


@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        (("--from", "2999-01-01"), 1, "has nothing of this period: it ends at"),
        (("--to", "2001-01-01"), 1, "has nothing of this period: it begins later"),
        (("--from", "1h", "--to", "2h"), 2, "--from must be before --to"),
        (("--at", "3"), 2, "not --at or --job"),
        (("--what-if", "missing.json"), 2, "missing.json cannot be read"),
        (("--what-if", __file__), 2, f"{__file__}: "),
    ],
)
def test_wrong_input_is_named(directory, arguments, code, message):
    result = what_if(directory, *arguments)
    assert (result.returncode, result.stdout) == (code, "")
    assert message in result.stderr


def test_archive_gives_the_same_result(directory, tmp_path):
    key, archive = str(tmp_path / "key"), str(tmp_path / "archive")
    assert slimjobs("audit", "keygen", key).returncode == 0
    assert slimjobs("archive", archive, "--key", key, "--directory", str(directory)).returncode == 0
    expected = json.loads(what_if(directory, "--json").stdout)
    jobs = configuration({"nap": NAP | {"NumberParallelJob": 3}})
    result = slimjobs("replay", "--what-if", "-", "--archive", archive, "--from", "1h", "--json", stdin=jobs)
    assert json.loads(result.stdout)["Jobs"] == expected["Jobs"]


@pytest.mark.dated
def test_log_of_the_first_release(tmp_path):
    released = Archive(FIRST_RELEASE, "stopped.tar.gz").unpack(tmp_path) / "slimfaas-0"
    jobs = json.dumps({"Configurations": {"Default": {"Command": ["/bin/true"], "NumberParallelJob": 100}}})
    result = slimjobs("replay", "--what-if", "-", "--directory", str(released), "--json", stdin=jobs)
    assert result.returncode == 0, result.stderr
    report = json.loads(result.stdout)
    assert sum(job["Recorded"]["Admitted"] for job in report["Jobs"]) > 0
    assert sum(job["Simulated"]["Admitted"] for job in report["Jobs"]) > 0


def test_log_whose_start_was_dropped(tmp_path):
    retention = {"SlimData__SnapshotIntervalEntries": "10", "SlimData__RetentionBytes": "0"}
    with node(tmp_path / "data", {"nap": {"Command": ENDLESS}}, **retention) as served:
        served.until_status("nap", served.trigger("nap"), "Running")
        served.trigger("nap")
        while (served.directory / "segment-000000000001.log").exists():
            served.client.request("DELETE", f"/job/nap/{served.trigger('nap', 'x' * 130_000)}")
        (job,) = json.loads(what_if(served.directory, "--json").stdout)["Jobs"]
        earlier = what_if(served.directory, "--from", "1h")
    assert (job["Recorded"]["PeakSlots"], job["Recorded"]["Waiting"], job["Simulated"]["Waiting"]) == (1, 1, 0)
    assert earlier.returncode == 1
    assert "begins later" in earlier.stderr


def test_period_needs_what_if(directory):
    result = slimjobs("replay", "--from", "1h", "--directory", str(directory))
    assert result.returncode == 2
    assert "need --what-if" in result.stderr
