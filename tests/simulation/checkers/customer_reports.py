"""Compares what an operator is told with the model: the plan for a whole job, and each schedule's last outcome."""


def reason_to_leave_out(customer, time):
    """Why the make-up of a whole job must not concern itself with this time; empty if it must."""
    if None in customer.subscriptions_since(time):
        return "removed"
    if customer.subscription.is_paused:
        return "paused now"
    if not customer.still_wants(time):
        return "outside the present bounds"
    if time.subscription.is_paused:
        return "during a pause"
    return "skipped by Forbid" if time.is_dropped_by_forbid else ""


def planned_states(customer, time):
    """The states that a plan may give this time. None stands for not listing it."""
    if reason_to_leave_out(customer, time) or time.state == "Succeeded":
        return {None}
    is_edited = time.runs and time.deciding_run.input_at <= customer.input_changed_at
    failed = "Missed" if is_edited else "Failed"
    if time.state == "Cancelled" and _may_be_missing_again(customer, time):
        return {"Cancelled", failed}
    return {failed if time.state == "Failed" else time.state}


def _may_be_missing_again(customer, time):
    """Cancelling a retry or a make-up gives nothing up. This model does not know if a dismissal has done so since."""
    is_repetition = len(time.runs) > 1 or (time.instant, time.deciding_run.id) in customer.made_up
    later = (each for each in customer.times.values() if each.instant > time.instant)
    return is_repetition and not any(
        run.is_by_schedule and run.state == "Succeeded" for each in later for run in each.runs
    )


def check_plan(customers, listed, succeeded, days, count_case):
    """`listed` has the state of each time in the plan, by alias and instant. `succeeded` is the plan's count."""
    unexpected = dict(listed)
    successes = 0
    for customer in customers:
        for time in customer.times.values():
            if time.day not in days:
                continue
            state = unexpected.pop((customer.alias, time.instant), None)
            expected = planned_states(customer, time)
            assert state in expected, f"the plan has {time} of {customer} as {state}, not {expected}"
            reason = reason_to_leave_out(customer, time)
            successes += not reason and time.state == "Succeeded"
            if state or reason or time.runs:
                count_case(f"planned as {state or 'Succeeded'}" if state or not reason else f"left out: {reason}")
    assert not unexpected, f"the plan has times that were never due: {unexpected}"
    assert succeeded == successes, f"the plan counts {succeeded} successes instead of {successes}"


def check_all_done(customers, listed, until, count_case):
    """Each due time that is not left out has exactly one success, or the last plan lists it as cancelled."""
    for customer in customers:
        for time in customer.times.values():
            successes = [run for run in time.runs if run.state == "Succeeded"]
            assert len(successes) <= 1, f"{time} of {customer} was done twice"
            if time.instant > until or reason_to_leave_out(customer, time):
                continue
            state = listed.get((customer.alias, time.instant))
            assert successes or state == "Cancelled", f"{time} of {customer} is {state}"
            count_case(f"in the end {state or 'Succeeded'}")


def last_outcome(customer):
    """The status, instant and run that `LastOutcome` must have; None before the schedule's first time."""
    time = customer.times[max(customer.outcomes)] if customer.outcomes else None
    if time is None or None in customer.subscriptions_since(time):
        return None
    run = time.deciding_run
    if run is None:
        return "Skipped", time.instant, None
    is_cancelled = run.state == "Unfinished" and run.is_stopping
    return "Cancelled" if is_cancelled else run.state, time.instant, run.id
