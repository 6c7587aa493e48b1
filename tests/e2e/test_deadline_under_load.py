"""Three nodes with the chart's processor limit report a deadline that 10,000 customers miss, and keep their leader.

It needs root, and lasts as long as the deadline and its promised message. `tests/core/machine/test_long_turns.py`
checks the same by counted work.
"""

import json
import time
from contextlib import ExitStack

import pytest

from tests.e2e.support.cgroups import processor_limit
from tests.e2e.support.image_environment import image_environment
from tests.support.clocks import MovableClock, seconds_to_midday
from tests.support.clusters import Cluster
from tests.support.mock_server import MockHandler, MockServer

MILLICORES = 400
MEMORY_MIB = 96
"""The default pod holds 8,000 customers. It would refuse some of these runs, and report that as a second fault."""

PROMISED_SECONDS = 120
REPORT = {"Command": ["sleep", "1"], "DoneBy": "14:01", "CatchUpSeconds": 7 * 86_400}
"""The reports go on succeeding after the deadline, so the leader has something new to compare at each look."""

pytestmark = [pytest.mark.real_start, pytest.mark.release_check]


@pytest.mark.parametrize("customers", [10_000])
def test_missed_deadline_causes_one_message_and_no_election(tmp_path, customers, record_property):
    clock, messages = MovableClock(tmp_path), []
    clock.shift(shift := seconds_to_midday())

    class Receiver(MockHandler):
        def do_POST(self):
            messages.append((time.time() + shift, json.loads(self.read_body())["data"]))
            self.respond(204)

    with ExitStack() as stack:
        receiver = stack.enter_context(MockServer(Receiver).running())
        jobs = {"Webhooks": {"ops": {"Url": receiver.url, "Faults": True}}, "Configurations": {"report": REPORT}}
        settings = {
            "SlimFaas__JobsConfiguration": json.dumps(jobs),
            "SlimFaas__MaxSchedulesPerJob": customers,
            "SlimFaas__MaxMemoryBytes": f"{MEMORY_MIB}Mi",
            "SlimData__ElectionMilliseconds": "",  # the default
            **image_environment(),
            **clock.environment,
        }
        nodes = stack.enter_context(Cluster(tmp_path, settings))
        nodes.runner.settings |= clock.environment
        nodes.start().ready()
        client = nodes.leader().client
        for number in range(customers):
            client.set_schedule("report", f"customer-{number}", "0 14 * * *", args=[str(number)])

        nodes.stop()  # a leader whose clock jumps would hand over
        deadline = (time.time() + shift) // 86_400 * 86_400 + 14 * 3600 + 60
        clock.shift(shift := deadline - 90 - time.time())
        nodes.start().ready()
        for each in nodes:
            stack.enter_context(processor_limit(each.pid, MILLICORES))
        term = nodes.view()["Term"]
        assert time.time() + shift < deadline
        time.sleep(deadline + PROMISED_SECONDS + 10 - time.time() - shift)

        assert nodes.view()["Term"] == term
        [fault] = [each for each in nodes.leader().client.attention() if each.is_fault]
    [(arrived_at, message)] = [each for each in messages if each[0] >= deadline]
    record_property("seconds from the deadline to its message", arrived_at - deadline)
    assert arrived_at - deadline <= PROMISED_SECONDS
    [began] = message["Began"]
    assert (began["Kind"], fault.kind) == ("WorkLate", "WorkLate")
    assert customers - 200 < began["Late"] <= customers
    assert len(messages) <= 2, "only the early warning may come before it"
