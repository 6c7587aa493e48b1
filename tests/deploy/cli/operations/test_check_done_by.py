"""`slimjobs check` names what contradicts a `DoneBy`, and says nothing of a healthy job."""

import json

import pytest
from click.testing import CliRunner

from slimjobs.deploy.cli.operations.check.command import check_configuration
from tests.deploy.cli.support.forecasts import configuration

NIGHTLY = {"Schedule": "0 2 * * *"}
TRIED_AGAIN = {"Requeue": {"Times": 2, "DelaySeconds": 60}}


def advice(given):
    """With `--strict`, which advice must not fail."""
    result = CliRunner().invoke(check_configuration, ["--strict", "--json", "-"], input=json.dumps(given))
    assert result.exit_code == 0, (result.output, result.exception)
    return json.loads(result.stdout)["Warnings"]


def at(expression, **keys):
    return {"Schedule": expression, **keys}


@pytest.mark.parametrize(
    ("expression", "done_by", "due"),
    [
        ("30 6 * * *", "06:00", "06:30"),
        ("0 6 * * 1", "06:00", "06:00"),
        ("15 0 * * *", "23:30", "00:15"),
        ("5 * * * *", "06:00", "06:05"),
    ],
)
def test_time_of_day_just_before_a_scheduled_time_means_tomorrow(expression, done_by, due):
    [text] = advice(configuration({"export": at(expression)}, export={"DoneBy": done_by}))
    assert text.startswith(
        f"export: its schedule '{expression}' is due at {due}, so DoneBy means {done_by} on the next"
    )


def test_follow_up_and_item_count_from_the_schedule_before_them():
    given = configuration({"load": NIGHTLY}, load={"OnSuccess": ["reports"]}, report={"DoneBy": "01:00"})
    given["Configurations"]["reports"] = {"GroupOf": ["report"]}
    [text] = advice(given)
    assert text.startswith("report: load's schedule '0 2 * * *' is due at 02:00")


def test_undeclared_name_has_the_deadline_of_default():
    [text] = advice(configuration({"export": NIGHTLY}, Default={"DoneBy": "02:00"}))
    assert text.startswith("export: ")


def test_deadline_after_the_run_is_replaced_is_never_reached():
    [text] = advice(configuration({"sync": at("@hourly", ConcurrencyPolicy="Replace")}, sync={"DoneBy": "90m"}))
    assert "replaces a run after at most 3600 s" in text


@pytest.mark.parametrize(("schedules", "done_by"), [({}, "4h"), ({"a": NIGHTLY}, "4h"), ({"a": NIGHTLY}, "06:00")])
def test_timeout_that_leaves_no_time_for_a_try(schedules, done_by):
    [text] = advice(configuration(schedules, a={"DoneBy": done_by, "ActiveDeadlineSeconds": 14_350, **TRIED_AGAIN}))
    assert text.startswith("a: DoneBy leaves 14400 s, but ActiveDeadlineSeconds is 14350")


HEALTHY = {
    "the same night": (NIGHTLY, {"DoneBy": "06:00"}),
    "the next morning": (at("0 22 * * *"), {"DoneBy": "06:00"}),
    "a whole day, as a duration": (NIGHTLY, {"DoneBy": "24h"}),
    "several times before one deadline": (at("0 1,3,5 * * *"), {"DoneBy": "06:00"}),
    "a tolerance of several intervals": (at("*/5 * * * *", ConcurrencyPolicy="Forbid"), {"DoneBy": "15m"}),
    "replaced after the deadline": (at("@hourly", ConcurrencyPolicy="Replace"), {"DoneBy": "50m"}),
    "an alert before the timeout": (NIGHTLY, {"DoneBy": "15m", "ActiveDeadlineSeconds": 3600}),
    "a timeout with time for a try": (NIGHTLY, {"DoneBy": "06:00", "ActiveDeadlineSeconds": 3600, **TRIED_AGAIN}),
}


@pytest.mark.parametrize(("schedule", "job"), HEALTHY.values(), ids=HEALTHY)
def test_healthy_job_gets_no_advice(schedule, job):
    assert advice(configuration({"a": schedule}, a=job)) == []
