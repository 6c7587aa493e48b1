"""`slimjobs check` names what keeps `CatchUpSeconds` from working, and says nothing of a healthy job."""

import json

import pytest

from slimjobs.testing import Simulation
from tests.support.nodes import slimjobs

pytestmark = pytest.mark.slow

HOUR, DAY, WEEK = 3600, 86_400, 604_800
DAILY = {"Schedule": "0 6 * * *"}


def configuration(*schedules, window=WEEK, script="true"):
    job = {"Command": ["sh", "-c", script], "CatchUpSeconds": window}
    return {"Configurations": {"report": job}, "Schedules": {"report": schedules}}


def warnings(*schedules, code=0, **job):
    text = json.dumps(configuration(*schedules, **job))
    result = slimjobs("check", "--strict", "--json", "-", stdin=text)
    assert result.returncode == code, result.stderr
    return json.loads(result.stdout)["Warnings"]


@pytest.mark.parametrize(
    "script",
    [
        'echo rows > "sales-$(date -d yesterday +%F).csv"',
        "report `date +%Y%m%d`",
        "report $(TZ=Asia/Tokyo /bin/date -I)",
        "report --month $(date -u '+%Y-%m')",
    ],
)
@pytest.mark.parametrize("schedules", [(), (DAILY, {"Schedule": "0 7 * * *"})])
def test_day_from_the_clock_gets_advice(script, schedules):
    [warning] = warnings(*schedules, script=script)
    assert "$SLIMFAAS_SCHEDULED_DATE" in warning
    assert not warnings(*schedules, script=script, window=None)


def test_day_from_the_clock_in_the_arguments_of_a_schedule_gets_advice():
    assert "from 'date'" in warnings(DAILY | {"Args": ["report $(date +%F)"]})[0]


@pytest.mark.parametrize(
    "script",
    [
        'report "${SLIMFAAS_SCHEDULED_DATE:-$(date +%F)}"',
        'echo "$(date) started"; ./report',
        'echo "$(date +%FT%T) $(date -Iseconds) $(date +%s)"; ./report',
        './report >> "report-$(date +%F).log"',
        'report $(date -d "$1" +%Y%m%d) $(date -r input.csv +%F)',
        "report $(update +%F) --date +%F",
    ],
)
def test_other_uses_of_date_get_none(script):
    assert not warnings(DAILY, script=script)


@pytest.mark.parametrize(
    ("expression", "interval"),
    [
        ("0 6 * * *", DAY),
        ("0 9 * * MON-FRI", DAY),
        ("0 1,23 * * *", 2 * HOUR),
        ("@weekly", WEEK),
        ("0 0 L * *", 28 * DAY),
    ],
)
def test_window_must_reach_the_shortest_interval(expression, interval):
    schedule = {"Schedule": expression}
    [warning] = warnings(schedule, window=interval - 1)
    assert f"at least {interval} s apart" in warning
    assert not warnings(schedule, window=interval)
    assert not warnings(schedule | {"StartingDeadlineSeconds": interval}, window=7)


def test_window_with_more_times_than_a_schedule_can_list():
    assert "2,500" in warnings({"Schedule": "* * * * *"}, window=2 * DAY)[0]
    assert not warnings({"Schedule": "* * * * *"}, window=DAY)
    assert not warnings({"Schedule": "*/2 9-11 * * MON-FRI"}, window=31 * DAY)


def test_windows_with_more_times_than_the_service_can_list():
    schedules = [{"Schedule": "* * * * *", "Args": [str(number)]} for number in range(70)]
    assert "100,800" in warnings(*schedules, window=DAY)[0]
    assert not warnings(*schedules[1:], window=DAY)


def test_replace_fails_a_strict_check_and_forbid_is_fine():
    assert "use Forbid" in warnings(DAILY | {"ConcurrencyPolicy": "Replace"}, code=1)[0]
    assert not warnings(DAILY | {"ConcurrencyPolicy": "Replace"}, window=None)
    assert not warnings(DAILY | {"ConcurrencyPolicy": "Forbid"})


def test_schedule_that_a_caller_adds_gets_the_advice():
    with Simulation(configuration(window=7)) as sim:
        added = sim.client.request("PUT", "/job-schedules/report/daily", DAILY)
    assert "CatchUpSeconds is 7" in added.body["Warnings"][0]
