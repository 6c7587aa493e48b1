"""The last release keeps 100 rows of a kind, and counts further faults. This version gives each a row."""

from collections import Counter

import pytest

from tests.compatibility.simulated_upgrade import SimulatedUpgrade

pytestmark = pytest.mark.slow

HOUR = 3600
NAMES = [f"job-{number}" for number in range(130)]
CONFIGURATION = {
    "Webhooks": {"ops": {"Url": "http://127.0.0.1/never-called", "Faults": True}},
    "Configurations": {name: {"Command": ["program"], "BackoffLimit": 0} for name in NAMES},
}


def test_every_fault_begins_and_ends_once_through_a_hold_a_rollback_and_the_raise(tmp_path):
    with SimulatedUpgrade(CONFIGURATION, tmp_path) as service:
        for name in NAMES:
            service.job(name, exit_codes=[1])

        def counts_after(action=None, fail=(), repair=()):
            """How many faults the next messages say have begun and ended."""
            before = len(service.notifications)
            if action is not None:
                action()
            for name in repair:
                service.job(name, exit_codes=[0])
            for name in (*fail, *repair):
                service.client.trigger(name)
            service.advance(2 * HOUR)
            sent = [each.body["data"] for each in service.notifications[before:]]
            return sum(each["BeganCount"] for each in sent), sum(each["EndedCount"] for each in sent)

        assert counts_after(fail=NAMES[:110]) == (110, 0)
        assert counts_after(service.upgrade) == (0, 0)
        assert counts_after(fail=NAMES[110:120], repair=NAMES[:2]) == (10, 2)
        assert counts_after(service.roll_back) == (0, 0)
        assert counts_after(fail=NAMES[120:], repair=NAMES[2:4]) == (10, 2)
        assert counts_after(service.upgrade) == (0, 0)
        assert counts_after(service.raise_level) == (0, 0)
        assert counts_after(repair=NAMES[4:]) == (0, 126)
        assert service.notifications[-1].body["data"]["OngoingCount"] == 0
        began = Counter(fault["Key"] for each in service.notifications for fault in each.body["data"]["Began"])
        assert set(began.values()) == {1}
