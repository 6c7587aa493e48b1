"""The retention drops a failed run's input, but gives up only the item of external callers."""

import pytest

from slimjobs.eventlog.events.runs import FailuresExpired
from tests.core.machine.support.alert_scene import AlertScene
from tests.core.machine.support.subscriptions import events
from tests.core.machine.support.work_scene import DAY, HOUR, MINUTE


def outcomes(received):
    return [each["Outcome"] for message in received for each in message.data["Ended"]]


@pytest.mark.slow
def test_item_stays_until_its_input_is_triggered_again():
    scene = AlertScene(retention_days=3)
    failed = scene.fail_once("dump", "acme")
    assert outcomes(scene.wait(5 * DAY)) == []
    assert [each.run for each in scene.missing()] == [failed]
    assert events(scene, FailuresExpired) == []
    scene.succeed_once("dump", "acme")
    assert outcomes(scene.wait(HOUR)) == ["Resolved"]


def test_item_of_external_callers_is_given_up_by_one_event_and_not_sooner():
    scene = AlertScene(retention_days=3)
    scene.fail(scene.trigger("stranger", internal=False))
    scene.wait(3 * DAY - 5)
    assert len(scene.missing()) == 1
    assert outcomes(scene.wait(2 * MINUTE)) == ["Closed"]
    assert scene.missing() == []
    scene.wait(5 * DAY)
    assert len(events(scene, FailuresExpired)) == 1
