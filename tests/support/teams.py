"""A service in virtual time that three teams share."""

from datetime import UTC, datetime, timedelta

from slimjobs.testing import AttemptOutcome, Simulation

STEP = {"Command": ["./step"], "BackoffLimit": 0}
JOBS = {
    "data-import": {**STEP, "OnSuccess": ["billing-run"], "Pool": "warehouse"},
    "billing-run": STEP,
    "billing-mail": STEP,
    "shop-sync": {**STEP, "Visibility": "Public"},
}
TOKENS = {"ops": "admin", "billing": "operate billing-*", "reader": "read"}


def company_after_a_bad_night():
    """`data-import` has failed, so `billing-run` waits. `billing-mail` has succeeded, and `shop-sync` has failed.

    It is set in the last hours, since a browser shows those.
    """
    start = datetime.now(UTC).replace(minute=0, second=0, microsecond=0) - timedelta(hours=4)
    hours = {"billing-mail": 1, "data-import": 2, "shop-sync": 3}
    schedules = {job: [{"Schedule": f"0 {(start.hour + hour) % 24} * * *"}] for job, hour in hours.items()}
    configuration = {"Configurations": JOBS, "Schedules": schedules, "Pools": {"warehouse": {"Slots": 1}}}
    simulation = Simulation(configuration, start=start, tokens=TOKENS)
    for job in ("data-import", "shop-sync"):
        simulation.job(job, behaviour=lambda _: AttemptOutcome(exit_code=3))
    simulation.advance(timedelta(hours=4))
    return simulation
