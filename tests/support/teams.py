"""A service in virtual time that three teams share."""

from slimjobs.testing import AttemptOutcome, Simulation

HOUR, DAY = 3600, 86_400
STEP = {"Command": ["./step"], "BackoffLimit": 0}
JOBS = {
    "data-import": {**STEP, "OnSuccess": ["billing-run"], "Pool": "warehouse"},
    "billing-run": STEP,
    "billing-mail": STEP,
    "shop-sync": {**STEP, "Visibility": "Public"},
}
TOKENS = {"ops": "admin", "billing": "operate billing-*", "reader": "read"}


def company_after_a_bad_night():
    """`data-import` has failed at 02:00, so `billing-run` waits. `billing-mail` has succeeded, and `shop-sync` not."""
    hours = {"billing-mail": 1, "data-import": 2, "shop-sync": 3}
    schedules = {job: [{"Schedule": f"0 {hour} * * *"}] for job, hour in hours.items()}
    configuration = {"Configurations": JOBS, "Schedules": schedules, "Pools": {"warehouse": {"Slots": 1}}}
    simulation = Simulation(configuration, start="2030-01-07T00:00Z", tokens=TOKENS)
    for job in ("data-import", "shop-sync"):
        simulation.job(job, behaviour=lambda _: AttemptOutcome(exit_code=3))
    simulation.advance(4 * HOUR)
    return simulation
