"""A job as receiver gets the faults of other jobs. Its own go only to webhooks with a URL, so they cannot loop."""

import pytest

from slimjobs.testing import Simulation

pytestmark = pytest.mark.slow

HOUR, DAY = 3600, 86_400
PROGRAM = {"Command": ["program"], "BackoffLimit": 0}
DIRECT = {"Url": "http://127.0.0.1/never-called", "Faults": True}


def faults(simulation, webhook, *lists):
    """The faults and notices in these lists of the webhook's messages, by default in all."""
    bodies = [each.body for each in simulation.notifications if each.webhook == webhook]
    lists = lists or ("Began", "Ongoing", "Ended", "Notices")
    return [fault for body in bodies for name in lists for fault in body["data"][name]]


def keys(simulation, webhook, *lists):
    return {each["Key"] for each in faults(simulation, webhook, *lists)}


def test_job_gets_the_faults_of_its_patterns_with_their_output():
    webhooks = {"pager": {"Job": "page", "Faults": ["billing-*"], "OutputLines": 1}}
    jobs = dict.fromkeys(("page", "billing-send", "data-import"), PROGRAM)
    with Simulation({"Webhooks": webhooks, "Configurations": jobs}) as simulation:
        for job in ("billing-send", "data-import"):
            simulation.job(job, exit_codes=[1], output=f"{job} is broken\n")
            simulation.client.trigger(job)
        simulation.advance(600)
        assert [each["Output"] for each in faults(simulation, "pager")] == ["billing-send is broken"]
        simulation.client.pause_queue("billing-send")
        simulation.advance(2 * HOUR)
        assert [each["Kind"] for each in faults(simulation, "pager", "Began")] == ["RunFailed", "QueuePaused"]
        assert [each.job for each in simulation.attempts].count("page") == 2


def test_public_default_does_not_keep_faults_from_a_job():
    jobs = {"page": PROGRAM, "dump": PROGRAM, "Default": PROGRAM | {"Visibility": "Public"}}
    with Simulation({"Webhooks": {"pager": {"Job": "page", "Faults": True}}, "Configurations": jobs}) as simulation:
        simulation.job("dump", exit_codes=[1])
        simulation.client.trigger("dump")
        simulation.advance(600)
        assert [each.job for each in simulation.attempts] == ["dump", "page"]


RELAYS = {
    "itself": ({"page": PROGRAM}, {}, ["page"]),
    "two receivers": ({"page": PROGRAM, "post": PROGRAM}, {"chat": {"Job": "post", "Faults": True}}, ["page", "post"]),
    "follow-up": ({"page": PROGRAM | {"OnSuccess": ["log"]}, "log": PROGRAM}, {}, ["log"]),
    "after failure": ({"page": PROGRAM | {"OnFailure": ["log"]}, "log": PROGRAM}, {}, ["page", "log"]),
    "group": ({"page": {"GroupOf": ["post"]}, "post": PROGRAM}, {}, ["post"]),
    "its Notify": (
        {"page": PROGRAM | {"Notify": ["copy:Succeeded"]}, "post": PROGRAM},
        {"copy": {"Job": "post"}},
        ["post"],
    ),
}


@pytest.mark.parametrize("case", RELAYS)
def test_failing_relays_start_no_further_run_and_reach_the_url(case):
    jobs, webhooks, failing = RELAYS[case]
    webhooks = {"pager": {"Job": "page", "Faults": True}, "direct": DIRECT, **webhooks}
    with Simulation({"Webhooks": webhooks, "Configurations": {"dump": PROGRAM, **jobs}}) as simulation:
        simulation.job("dump", exit_codes=[1, 0])
        for job in failing:
            simulation.job(job, exit_codes=[1])
        for seconds in (2 * HOUR, 5 * DAY):
            simulation.client.trigger("dump")
            simulation.advance(seconds)
        for name in (name for name, each in webhooks.items() if "Job" in each and "Faults" in each):
            assert keys(simulation, name) == {"RunFailed/dump"}
            sent = [each.body["data"] for each in simulation.notifications if each.webhook == name]
            assert [(each["BeganCount"], each["EndedCount"], each["OngoingCount"]) for each in sent] == [
                (1, 0, 0),
                (0, 1, 0),
            ]
        reported = ["page"] if case == "group" else failing
        assert keys(simulation, "direct", "Began") >= {f"RunFailed/{job}" for job in reported}


def test_paused_receiver_is_reported_to_the_url_and_gets_its_messages_later():
    webhooks = {"pager": {"Job": "page", "Faults": True}, "direct": DIRECT}
    with Simulation({"Webhooks": webhooks, "Configurations": {"page": PROGRAM, "dump": PROGRAM}}) as simulation:
        simulation.client.pause_queue("page")
        simulation.job("dump", exit_codes=[1])
        simulation.client.trigger("dump")
        simulation.advance(3 * HOUR)
        assert "QueuePaused/page" in keys(simulation, "direct")
        simulation.client.resume_queue("page")
        simulation.advance(3 * HOUR)
        assert keys(simulation, "pager") == {"RunFailed/dump"}
        assert [each.job for each in simulation.attempts] == ["dump", "page"]
