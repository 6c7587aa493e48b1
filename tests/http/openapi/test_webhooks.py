"""A node's notifications of every type match the document. The receiver of other tests checks what it gets too."""

import pytest

from slimjobs.testing import Simulation
from tests.http.openapi.support.conformance import DOCUMENT, check_notification

pytestmark = pytest.mark.slow

OUTCOMES = ["Succeeded", "FirstFailure", "Cancelled", "Overdue", "ScheduleSkipped"]
LINKS = {"SlimFaas__PublicUrl": "https://jobs.example.com", "SlimFaas__LogsUrl": "https://logs.example.com/{run}"}


@pytest.mark.parametrize(("settings", "options"), [({}, {}), (LINKS, {"OutputLines": 3})], ids=["plain", "all keys"])
def test_notifications_match_the_document(settings, options):
    job = {
        "Command": ["work"],
        "BackoffLimit": 0,
        "ExpectSuccessSeconds": 600,
        "Parameters": {"DAYS": {"Type": "integer", "Shown": True, "Default": 7}, "FILE": {"Default": "hidden"}},
        "Notify": [{"Webhook": "app", "On": OUTCOMES, **options}],
    }
    configuration = {
        "Webhooks": {"app": {"Url": "http://127.0.0.1/", "Secret": "whsec_" + "test" * 8, "Faults": True, **options}},
        "Configurations": {"work": job},
        "Schedules": {"work": [{"Schedule": "*/10 * * * *", "ConcurrencyPolicy": "Forbid"}]},
    }
    with Simulation(configuration, settings=settings) as simulation:
        simulation.job("work", takes=900, exit_codes=[1, 1, 0], output="a line\n")
        running, queued = simulation.client.trigger("work"), simulation.client.trigger("work")
        simulation.client.delete(queued)
        simulation.client.cancel(running)
        simulation.advance(7200)
        notifications = simulation.notifications
    assert {each.body["type"] for each in notifications} == DOCUMENT["webhooks"].keys() - {"webhook.test"}
    for each in notifications:
        check_notification(each.headers, each.content)
