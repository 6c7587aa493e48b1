"""The rows of a service with one daily report, and the plan that follows from them."""

from datetime import date
from types import SimpleNamespace

from slimjobs.core.work.job_plan import plan_job

HOUR = 3_600_000
START = 1_893_456_000_000  # 2030-01-01
DUE = START + 6 * HOUR
LATER = START + 30 * HOUR
SETTINGS = {"Source": "Configuration", "Expression": "0 6 * * *", "TimeZone": "UTC", "Concurrency": "Allow"}


def schedule(name="own", **keys):
    row = {"Id": name, "Name": "report", "Schedule": "0 6 * * *", "TimeZone": "UTC", "Paused": False}
    return row | {"ConcurrencyPolicy": "Allow"} | keys


def change(action, at=LATER, name="own", index=5, partial=False, successor=None, **settings):
    side = "From" if action == "Removed" else "To"
    values = SETTINGS | settings if action in ("Added", "Removed") else {}
    fields = [{"Field": field, "From": None, "To": None, side: value} for field, value in values.items()]
    row = {
        "Kind": "Schedule",
        "Index": index,
        "At": at,
        "Name": name,
        "Job": "report",
        "Action": action,
        "Caller": None,
    }
    if action == "Removed":
        row["Successor"] = successor
    return row | {"Fields": fields, "Partial": partial}


def run(of="own", status="Succeeded", **keys):
    times = dict.fromkeys(("ScheduledTimestamp", "InQueueTimestamp", "FinishTimestamp"), DUE)
    return {"Id": f"of {of}", "Schedule": of, "Status": status, "Reason": "", "RetryOf": "", **times, **keys}


def plan(
    changes=(),
    runs=(),
    schedules=None,
    *,
    complete_from=0,
    restores=(),
    now=LATER,
    owed=(),
    make=plan_job,
    first=date(2030, 1, 1),
    last=1,
    skips=(),
):
    service = SimpleNamespace(
        now=lambda: now,
        schedules=lambda: schedules or [schedule()],
        listed_at=lambda: 10,
        changes=lambda since, _: [each for each in changes if each["At"] >= since],
        runs=lambda since, _: [each for each in runs if not 0 <= each["FinishTimestamp"] < since],
        complete_from=lambda: complete_from,
        restores=lambda: restores,
        skips=lambda *_: skips,
        fires=lambda _: {"Fires": [], "Owed": owed},
    )
    return make(service, first, date(2030, 1, last))
