"""`Recovered` comes when all the work is done: not while some is missing, and not after some was given up."""

import pytest

from slimjobs.testing import AttemptOutcome, Simulation

pytestmark = pytest.mark.slow

HOUR, DAY = 3600, 86_400


class Invoices:
    """A job whose runs fail for the customers in `broken`."""

    def __init__(self, on=("FirstFailure", "Recovered"), others=None, **keys):
        job = {
            "Command": ["invoice"],
            "BackoffLimit": None if "Requeue" in keys else 0,
            "TtlSecondsAfterFinished": DAY,
            "Parameters": {"CUSTOMER": {"Default": "all"}},
            "Notify": [{"Webhook": "team", "On": list(on)}],
        }
        jobs = {"invoice": job | keys, **(others or {})}
        configuration = {"Webhooks": {"team": {"Url": "http://127.0.0.1/never-called"}}, "Configurations": jobs}
        self.simulation = Simulation(configuration, start="2030-01-07T00:00Z")
        self.client = self.simulation.client
        self.broken = {"acme"}
        self._read = 0
        self.simulation.job("invoice", behaviour=self._attempt)

    def _attempt(self, attempt):
        return AttemptOutcome(exit_code=int(attempt.parameters["CUSTOMER"] in self.broken))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.simulation.close()

    def run(self, customer, job="invoice"):
        run = self.client.trigger(job, parameters={"CUSTOMER": customer})
        self.simulation.advance(60)
        return run

    def schedule(self, customer, hour):
        self.client.set_schedule("invoice", customer, f"0 {hour} * * *", parameters={"CUSTOMER": customer})

    def repair(self, job="invoice"):
        self.broken.clear()
        self.client.retry_missing(job=job)

    def heard(self, after=60):
        """What the webhook has got since the last call."""
        self.simulation.advance(after)
        bodies = [each.body for each in self.simulation.notifications]
        new = bodies[self._read :]
        self._read = len(bodies)
        return [each["data"].get("Outcome", each["type"]) for each in new]


def test_it_waits_for_the_last_missing_input_also_across_a_restart():
    with Invoices() as job:
        job.broken.add("initech")
        job.run("acme")
        job.run("initech")
        job.run("globex")
        assert job.heard() == ["FirstFailure"]
        job.simulation.outage(60)
        job.broken.clear()
        job.run("acme")
        assert job.heard() == []
        job.run("initech")
        assert job.heard() == ["Recovered"]
        job.run("globex")
        assert job.heard() == []


def test_failure_after_a_success_is_announced_although_the_recovery_is_held_back():
    with Invoices() as job:
        job.broken.add("initech")
        for customer in ("acme", "globex", "initech"):
            job.run(customer)
        assert job.heard() == ["FirstFailure", "FirstFailure"]
        job.repair()
        assert job.heard() == ["Recovered"]


DECISIONS = {
    "dismiss the job": lambda client, _: client.dismiss("invoice"),
    "dismiss the run": lambda client, run: client.dismiss_run(run),
    "delete the run": lambda client, run: client.delete(run),
}


@pytest.mark.parametrize("is_held_back", [False, True])
@pytest.mark.parametrize("decision", DECISIONS)
def test_work_that_is_given_up_brings_none(decision, is_held_back):
    with Invoices() as job:
        failed = job.run("acme")
        if is_held_back:
            job.run("globex")
        DECISIONS[decision](job.client, failed)
        job.run("globex")
        assert job.heard() == ["FirstFailure"]


@pytest.mark.parametrize("decision", DECISIONS)
def test_next_failure_after_giving_up_is_announced_and_recovers(decision):
    with Invoices() as job:
        DECISIONS[decision](job.client, job.run("acme"))
        job.run("acme")
        assert job.heard() == ["FirstFailure", "FirstFailure"]
        job.repair()
        assert job.heard() == ["Recovered"]


def test_none_comes_if_only_a_part_of_the_work_was_done():
    with Invoices() as job:
        job.broken.add("initech")
        failed = job.run("acme")
        job.run("initech")
        job.client.dismiss_run(failed)
        job.repair()
        assert job.heard() == ["FirstFailure"]


def test_any_success_is_a_recovery_if_the_job_says_so():
    with Invoices(AnySuccessCounts=True) as job:
        job.run("acme")
        job.run("globex")
        assert job.heard() == ["FirstFailure", "Recovered"]


def test_it_waits_for_the_try_that_does_the_missing_work():
    with Invoices(Requeue={"Times": 1, "DelaySeconds": HOUR}) as job:
        job.run("acme")
        assert job.heard(2 * HOUR) == ["FirstFailure"]
        job.client.retry_missing(job="invoice")
        job.run("globex")
        assert job.heard() == []
        job.broken.clear()
        assert job.heard(2 * HOUR) == ["Recovered"]


@pytest.mark.parametrize("on", [("Overdue", "Recovered"), ("Failed", "Overdue", "Recovered"), ("Recovered",)])
def test_overdue_job_recovers_only_with_its_missing_work(on):
    with Invoices(on, ExpectSuccessSeconds=HOUR) as job:
        job.run("acme")
        job.heard(2 * HOUR)
        job.run("globex")
        job.run("globex")
        assert job.heard() == []
        job.repair()
        assert job.heard() == ["Recovered"]
        job.run("globex")
        assert job.heard() == []


def test_recovery_of_an_overdue_job_is_dropped_with_its_missing_work():
    with Invoices(("Overdue", "Recovered"), ExpectSuccessSeconds=HOUR) as job:
        failed = job.run("acme")
        assert job.heard(2 * HOUR) == ["job.overdue"]
        job.run("globex")
        job.client.dismiss_run(failed)
        job.run("globex")
        assert job.heard() == []


@pytest.mark.parametrize(
    ("keys", "next_day", "after_retry"), [({}, ["Recovered"], []), ({"CatchUpSeconds": DAY}, [], ["Recovered"])]
)
def test_next_day_is_a_recovery_only_if_it_does_the_failed_one(keys, next_day, after_retry):
    with Invoices(**keys) as job:
        job.schedule("acme", 2)
        assert job.heard(DAY) == ["FirstFailure"]
        job.broken.clear()
        assert job.heard(DAY) == next_day
        job.repair()
        assert job.heard() == after_retry


def test_it_waits_for_a_time_that_got_no_run():
    with Invoices() as job:
        job.schedule("globex", 2)
        job.run("acme")
        job.simulation.outage(12 * HOUR)
        job.broken.clear()
        job.run("acme")
        assert job.heard() == ["FirstFailure"]
        assert job.heard(DAY) == ["Recovered"]


def test_it_waits_for_the_work_of_a_paused_schedule():
    with Invoices() as job:
        job.schedule("acme", 2)
        job.schedule("globex", 3)
        assert job.heard(DAY) == ["FirstFailure"]
        job.client.pause_schedule("invoice", "acme")
        job.broken.clear()
        assert job.heard(DAY) == []
        job.client.resume_schedule("invoice", "acme")
        assert job.heard(DAY) == ["Recovered"]


@pytest.mark.parametrize("keys", [{}, {"CatchUpSeconds": DAY}])
@pytest.mark.parametrize("decision", ["remove_schedule", "dismiss_schedule"])
def test_schedule_that_is_given_up_brings_none(decision, keys):
    with Invoices(**keys) as job:
        job.schedule("acme", 2)
        job.schedule("globex", 3)
        assert job.heard(DAY) == ["FirstFailure"]
        getattr(job.client, decision)("invoice", "acme")
        job.broken.clear()
        assert job.heard(DAY) == []


def test_run_that_fails_after_its_schedule_was_removed_brings_none():
    with Invoices() as job:
        job.schedule("acme", 2)
        job.client.pause_queue("invoice")
        job.simulation.advance(3 * HOUR)
        job.client.remove_schedule("invoice", "acme")
        job.client.resume_queue("invoice")
        job.run("globex")
        assert job.heard() == ["FirstFailure"]


def test_follow_up_recovers_when_the_work_of_its_parent_has_passed_through():
    export = {"Command": ["export"], "Parameters": {"CUSTOMER": {}}, "OnSuccess": ["invoice"]}
    with Invoices(others={"export": export}) as job:
        job.run("acme", "export")
        job.run("globex", "export")
        assert job.heard() == ["FirstFailure"]
        job.broken.clear()
        job.run("acme", "export")
        assert job.heard() == ["Recovered"]


def test_job_of_a_groups_items_recovers_when_the_group_is_done():
    def items(*customers):
        return [{"Parameters": {"CUSTOMER": name}} for name in customers]

    with Invoices(others={"month": {"GroupOf": ["invoice"]}}) as job:
        job.broken.add("initech")
        job.client.trigger("month", items=items("acme", "initech", "globex"))
        job.client.trigger("month", items=items("hooli"))
        assert job.heard() == ["FirstFailure"]
        job.broken.remove("acme")
        job.client.retry_missing(job="month")
        assert job.heard() == ["FirstFailure"]
        job.repair("month")
        assert job.heard() == ["Recovered"]


def test_names_under_default_are_given_up_separately():
    default = {"Command": ["any"], "BackoffLimit": 0, "Notify": ["team:Recovered"]}
    with Invoices(others={"Default": default}) as job:
        job.simulation.job("Default", exit_codes=[1, 1, 0])
        first = job.client.trigger("one")
        job.client.trigger("two")
        job.simulation.advance(60)
        job.client.dismiss_run(first)
        job.client.trigger("one")
        job.client.trigger("two")
        assert job.heard() == ["Recovered"]
        assert job.simulation.notifications[0].body["data"]["Job"] == "two"
