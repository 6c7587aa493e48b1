"""The upgrade ends no fault, although event level 6 judges by tables that start empty."""

import json

import pytest

from slimjobs.eventlog.events.levels import EVENT_LEVEL
from tests.support.builds import CURRENT, FIFTH_CODE, extract_release
from tests.support.clocks import seconds_to_midday, shifted_clock
from tests.support.nodes import node, slimjobs

pytestmark = pytest.mark.slow


def faults(service):
    entries = service.get("/attention")
    return {(each["Kind"], each["Job"]): each["Text"] for each in entries if each["Severity"] == "Fault"}


def test_faults_of_the_release_outlast_the_upgrade(tmp_path):
    old, repaired = extract_release(tmp_path / "released", release=FIFTH_CODE), tmp_path / "repaired"
    configuration = {
        "Configurations": {
            "broken": {"Command": ["test", "-e", str(repaired)], "BackoffLimit": 0},
            "nightly": {"Command": ["true"]},
        },
        "Schedules": {"nightly": [{"Schedule": "0 3 * * *", "StartingDeadlineSeconds": 60}]},
    }
    failure, skip = ("RunFailed", "broken"), ("ScheduleSkipped", "nightly")
    midday = seconds_to_midday()
    settings = {"SlimFaas__JobsConfiguration": json.dumps(configuration), **shifted_clock(midday)}

    with node(tmp_path / "data", build=old, **settings) as service:

        def restart(build, level):
            service.stop()
            service.start(build).ready()
            service.until(lambda: service.get("/cluster")["EventLevel"] == level, f"event level {level}")
            service.settle()

        service.until_status("broken", service.trigger("broken"), "Failed")
        service.settings |= shifted_clock(midday + 86_400)
        restart(old, 5)
        service.until(lambda: faults(service).keys() == {failure, skip}, "the release lists both faults")
        released = faults(service)

        restart(CURRENT, EVENT_LEVEL)
        assert faults(service) == released

        repaired.touch()
        service.until_status("broken", service.trigger("broken"), "Succeeded")
        assert faults(service).keys() == {skip}
        assert slimjobs("dismiss", "nightly", SLIMJOBS_URL=service.url).returncode == 0
        assert faults(service) == {}
