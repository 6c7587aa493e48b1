"""Failures that must be sent soon although their job has failed before, and failures that must not flood a channel.

Each case plays alone, so it is the cause of every message. It returns the requirements that the messages break, judged
by the attempts.
"""

from itertools import cycle
from random import Random

from tests.simulation.fault_receiver import LISTS, FaultReceiver, described, time_of
from tests.simulation.months.facts import DAY, HOUR, MINUTE, Job, Schedule, text
from tests.simulation.months.ledger import runs_of
from tests.simulation.months.recipient import is_waiting_useless
from tests.simulation.months.stories import start_of
from tests.simulation.months.world import World

WEEK = 7 * DAY
PLAYED = WEEK + DAY
MAX_MESSAGES_A_DAY = 4
REQUEST_INTERVAL = 4 * MINUTE


def played(case, seed):
    """The messages of a case, and the violations."""
    world = World(seed, start_of(seed))
    with world.simulation:
        violations = list(case(world, Random(f"{seed} {case.__name__}")))
        messages = _messages(world)
        attempts = world.simulation.attempts
    facts = world.facts
    receiver = FaultReceiver(may_return_at_once=lambda _, at: is_waiting_useless(facts, facts.jobs[0], attempts, at))
    violations += (f"{rule}: {described(each)}" for each in messages for rule in receiver.receive(each))
    return messages, violations


def _messages(world):
    return [each.body for each in world.simulation.notifications]


def _failures(world, since=0):
    return [run for run in runs_of(world.simulation.attempts) if run.exit_code and run.end >= since]


def _entries(world, start, end):
    sent = (each["data"] for each in _messages(world) if start <= time_of(each) <= end)
    return [entry for data in sent for name in LISTS for entry in data[name]]


def _job(world, *expressions):
    keys = {"Command": ["work"], "BackoffLimit": 0, "NumberParallelJob": 4, "AllowedOverrides": ["Args"]}
    world.add(job := Job("sync", keys, [Schedule(f"customer-{n}", each) for n, each in enumerate(expressions)]))
    world.behave(job, (1, MINUTE))
    return job


def _debounced_job(world):
    """A request replaces each of its tries before that is due."""
    requeue = {"Times": 3, "DelaySeconds": 2 * REQUEST_INTERVAL}
    job = Job("sync", {"Command": ["work"], "ReplaceQueued": True, "NumberParallelPerKey": 1, "Requeue": requeue}, [])
    world.add(job)
    return job


def _request_one_key(world, job, random, seconds):
    """Some requests come while the run before is active, and some while its next try waits."""
    end = world.now + seconds
    while world.now < end:
        world.clients["admin"].trigger(job.name, concurrency_key="page")
        world.advance(random.randint(1, REQUEST_INTERVAL))


def _daily(random):
    return f"{random.randrange(60)} {random.randrange(24)} * * *"


def _fail_one_in(world, job, count, random):
    world.behave_by(job, lambda: ((1, MINUTE), int(random.randrange(count) == 0)))


def _request(world, job, seconds):
    for _ in range(seconds // REQUEST_INTERVAL):
        world.trigger(job)
        world.advance(REQUEST_INTERVAL)


# A message must come soon ---------------------------------------------------------------------------------------------


def _further_schedules_fail(world, random, count):
    job = _job(world, _daily(random), *[_daily(random)] * 9)
    broken, *others = job.schedules
    world.behave(job, MINUTE, 1, work=broken.name)
    world.advance(random.randint(2 * DAY, 4 * DAY))
    for each in random.sample(others, count):
        world.behave(job, (1, MINUTE), 1, work=each.name)
    world.advance(DAY + 2 * HOUR)
    new = [run for run in _failures(world) if run.work != broken.name]
    start = min(run.end for run in new)
    entries, failed = _entries(world, start, start + HOUR), 1 + sum(run.end < start + HOUR for run in new)
    if not any(run.id == each.get("Id") for each in entries for run in new):
        yield f"no message within an hour names a schedule that began to fail at {text(start)}"
    if not failed / 2 < max((each.get("FailingSchedules", 0) for each in entries), default=0) <= failed:
        yield f"{failed} schedules fail, but the messages have {entries}"


def second_schedule_fails(world, random):
    return _further_schedules_fail(world, random, 1)


def nine_more_of_ten_fail(world, random):
    return _further_schedules_fail(world, random, 9)


def every_second_request_fails(world, random):
    job = _job(world)
    world.behave(job, 1, 1, once=True)
    _request(world, job, random.randint(10 * MINUTE, 6 * HOUR))
    start = world.now
    while world.now < start + 3 * HOUR:
        world.behave(job, (1, MINUTE), 1, once=True)
        _request(world, job, 2 * REQUEST_INTERVAL)
    new = {run.id for run in _failures(world, start)}
    if not any(each.get("Id") in new and "Outcome" not in each for each in _entries(world, start, start + 3 * HOUR)):
        yield f"{len(new)} requests have failed since {text(start)}, and no message has a fault"


def debounced_job_always_fails(world, random):
    job = _debounced_job(world)
    _fail_one_in(world, job, 1, random)
    _request_one_key(world, job, random, HOUR)
    second = _failures(world)[1]
    if not _entries(world, second.end, second.end + REQUEST_INTERVAL + MINUTE):
        yield f"a second run failed at {text(second.end)} and was replaced, but no message has a fault"


# Messages must be few -------------------------------------------------------------------------------------------------


def _few_but_complete(world):
    times = [time_of(each) for each in _messages(world)]
    if (most := max(sum(start <= each < start + WEEK for each in times) for start in times)) > 7 * MAX_MESSAGES_A_DAY:
        yield f"{most} messages in a week"
    failures, counted = _failures(world), sum(each["Failures"] for each in _entries(world, 0, world.now))
    if not 0 < sum(run.end < world.now - DAY - HOUR for run in failures) <= counted <= len(failures):
        yield f"{len(failures)} runs have failed, but the messages count {counted}"


def hourly_job_fails_three_times_a_day(world, random):
    job, takes = _job(world, f"{random.randrange(60)} * * * *"), random.randint(MINUTE, 50 * MINUTE)
    day = [(20, 1)] * 3 + [(takes, 0)] * 21
    outcomes = (each for _ in range(PLAYED // DAY + 1) for each in random.sample(day, 24))
    world.behave_by(job, lambda: next(outcomes))
    world.advance(PLAYED)
    return _few_but_complete(world)


def five_minute_job_always_fails(world, random):
    _fail_one_in(world, _job(world, "*/5 * * * *"), 1, random)
    world.advance(PLAYED)
    return _few_but_complete(world)


def one_request_in_twenty_fails(world, random):
    _fail_one_in(world, job := _job(world), 20, random)
    _request(world, job, PLAYED)
    return _few_but_complete(world)


def one_percent_of_schedules_fail(world, random):
    _fail_one_in(world, _job(world, *(_daily(random) for _ in range(1000))), 100, random)
    world.advance(PLAYED)
    return _few_but_complete(world)


def debounced_job_never_fails_twice_in_a_row(world, random):
    job = _debounced_job(world)
    exit_codes = cycle((1, 0))
    world.behave_by(job, lambda: ((1, MINUTE), next(exit_codes)))
    _request_one_key(world, job, random, 6 * HOUR)
    world.advance(2 * DAY)
    if entries := _entries(world, 0, world.now):
        yield f"a newer run has done the work of each failure, but the messages have {entries}"


CASES = (
    second_schedule_fails,
    nine_more_of_ten_fail,
    every_second_request_fails,
    debounced_job_always_fails,
    hourly_job_fails_three_times_a_day,
    five_minute_job_always_fails,
    one_request_in_twenty_fails,
    one_percent_of_schedules_fail,
    debounced_job_never_fails_twice_in_a_row,
)
