"""Generates workloads and their mishaps. Every seed has every story, with other keys, times and overlaps.

A story brings its own jobs, and removes them at its end, since a simulated run costs processor time. Outages hit all
stories that are under way. No story says what the service should report: that is up to the judge.
"""

from random import Random
from typing import NamedTuple

from tests.simulation.months.facts import DAY, HOUR, MINUTE, Job, Schedule, next_time
from tests.simulation.months.teams import TEAMS
from tests.simulation.months.world import FOR_EVER

YEAR_2030 = 1_893_456_000
BUSY_DAYS = 30
"""The short stories begin within this time. Those of monthly and quarterly jobs go on for months."""
SHORT = (MINUTE, 15 * MINUTE)
POLICIES = ("Allow", "Forbid", "Replace")


class Cadence(NamedTuple):
    pattern: str
    period: int


FIVE_MINUTES = Cadence("*/5 * * * *", 5 * MINUTE)
HALF_HOURLY = Cadence("*/30 * * * *", 30 * MINUTE)
HOURLY = Cadence("{minute} * * * *", HOUR)
FOUR_A_DAY = Cadence("{minute} */6 * * *", 6 * HOUR)
NIGHTLY = Cadence("{minute} {hour} * * *", DAY)
WEEKLY = Cadence("{minute} {hour} * * {weekday}", 7 * DAY)
MONTHLY = Cadence("{minute} {hour} {day} * *", 31 * DAY)
QUARTERLY = Cadence("{minute} {hour} {day} */3 *", 92 * DAY)

HEALTHY, MISHAPS = [], []


def healthy(story):
    HEALTHY.append(story)
    return story


def mishap(story):
    MISHAPS.append(story)
    return story


def all_stories():
    return [outages, *HEALTHY, *MISHAPS, fails_one_in_twenty]


def job_name(story, suffix=""):
    """It begins with a team's name. The jobs of one story may belong to different teams."""
    name = story.__name__.replace("_", "-") + suffix
    return f"{Random(name).choice(TEAMS)}-{name}"


def start_of(seed):
    return YEAR_2030 + Random(seed).randrange(365 * DAY)


def stories_of(seed, world, repair, only=None):
    """`repair(job)` is a story in which an operator looks after a job whose cause is gone."""

    def start(function):
        author = Author(Random(f"{seed} {function.__name__}"), function, world, repair)
        yield 0 if function is fails_one_in_twenty else author.days(0, BUSY_DAYS - 10)
        yield from function(author, world)
        if author.jobs:
            world.remove(*author.jobs)

    if only is None:
        return [start(each) for each in (outages, *HEALTHY, *MISHAPS)]
    return [start(each) for each in all_stories() if each.__name__ in only]


class Author:
    """Draws the parts of one story. Its jobs are named after it, with an optional suffix."""

    def __init__(self, random, story, world, repair):
        self.random, self.name, self.jobs = random, job_name(story), []
        self._story = story
        self._world, self._repair = world, repair

    def choose(self, *options):
        return self.random.choice(options)

    def hours(self, least, most):
        return self.random.randint(round(least * HOUR), round(most * HOUR))

    def days(self, least, most):
        return self.hours(least * 24, most * 24)

    def expression(self, cadence):
        draw = self.random.randrange
        return cadence.pattern.format(minute=draw(60), hour=draw(24), weekday=draw(7), day=draw(1, 29))

    def schedule(self, cadence, policy=None, name="orders"):
        deadline = self.choose(200, 200, 2 * HOUR)
        return Schedule(name, self.expression(cadence), policy or self.choose(*POLICIES), deadline)

    def keys(self, **given):
        """An outage kills a process, and spares a container."""
        program = {"Image": "work"} if "Image" in given else self.choose({"Command": ["work"]}, {"Image": "work"})
        attempts = {} if "Requeue" in given else {"BackoffLimit": self.choose(0, 1)}
        return {**program, **attempts, "AllowedOverrides": ["Args"], **given}

    def extras(self):
        """Keys that change what becomes of a failure or a hang."""
        requeue = {"Requeue": {"Times": self.choose(1, 2), "DelaySeconds": self.choose(60, 600)}}
        deadline = {"ActiveDeadlineSeconds": self.choose(2 * HOUR, 2 * DAY)}
        return self.choose({}, requeue, deadline, {"NumberParallelJob": 2}, {"ExpectSuccessSeconds": 9 * DAY})

    def job(self, *schedules, suffix="", takes=SHORT, **keys):
        return self._add(Job(job_name(self._story, suffix), self.keys(**keys), list(schedules)), takes)

    def group(self, size, *schedules, takes=SHORT, **keys):
        keys = self.keys(**keys)
        members = [Job(f"{self.name}-{number}", keys) for number in range(size)]
        definition = {"GroupOf": [each.name for each in members]}
        return self._add(Job(self.name, definition, list(schedules), members), takes)

    def _add(self, job, takes):
        self.jobs.append(job)
        self._world.add(job)
        self._world.heal(job, takes)
        return job

    def until_due(self, schedule, offset):
        """The seconds until `offset` after the schedule's next time. A negative offset may skip a time."""
        now = self._world.now
        return next_time(schedule.expression, now - min(offset, 0)) + offset - now

    def miss(self, schedule):
        """An outage that covers the schedule's next time and its deadline."""
        yield self.until_due(schedule, -5 * MINUTE)
        self._world.outage(schedule.starting_deadline + 10 * MINUTE)

    def recover(self, *jobs, watch=DAY):
        """Remove the cause, let an operator look after the jobs, and watch them a little longer."""
        for job in jobs:
            self._world.heal(job, SHORT)
        for job in jobs:
            yield from self._repair(job)
        yield watch * self.random.uniform(1, 1.5)


# The service ----------------------------------------------------------------------------------------------------------


def outages(author, world):
    lengths = [0, author.hours(0, 0.2), author.hours(1, 10), author.days(1, 3)]
    author.random.shuffle(lengths)
    for seconds in lengths:
        world.outage(seconds)
        if author.choose(True, False):  # a further restart while work catches up
            yield author.hours(0, 2)
            world.outage(5)
        yield author.days(1, 6)
        world.reload()


# Healthy work ---------------------------------------------------------------------------------------------------------


@healthy
def steady(author, world):
    cadence = author.choose(WEEKLY, MONTHLY)
    schedules = author.schedule(cadence), author.schedule(MONTHLY, name="users")
    author.job(*schedules, ExpectSuccessSeconds=cadence.period + DAY)
    yield author.days(70, 100)


@healthy
def long_runs(author, world):
    """Each takes over a day. So does the very first, which is therefore a fault until it ends."""
    overlapping = {"Allow": {"NumberParallelJob": 2}, "Forbid": {}}
    policy, takes = author.choose(*overlapping), (30 * HOUR, 40 * HOUR)
    author.job(author.schedule(NIGHTLY, policy), takes=takes, Image="work", **overlapping[policy])
    author.job(author.schedule(WEEKLY), suffix="-weekly", takes=takes, Image="work")
    yield author.days(15, 20)


@healthy
def nearly_late(author, world):
    """One run takes its usual time and nearly all of the grace."""
    limits = {FIVE_MINUTES: 61 * MINUTE, HOURLY: 3 * HOUR, FOUR_A_DAY: 18 * HOUR, NIGHTLY: 32 * HOUR}
    cadence, limit = author.choose(*limits.items())
    schedule, usual = author.schedule(cadence, author.choose("Allow", "Forbid")), cadence.period // 3
    job = author.job(schedule, takes=usual, Image="work")
    yield author.until_due(schedule, usual + MINUTE)
    world.behave(job, limit - 3 * MINUTE, once=True)
    yield 2 * (cadence.period + limit)


@healthy
def full_backup(author, world):
    """The weekly run grows to more than a day, and the job's short nightly runs wait for it."""
    full = author.schedule(WEEKLY, name="full")
    job = author.job(author.schedule(NIGHTLY, "Allow"), full, Image="work")
    world.behave(job, 20 * HOUR, work="full")
    yield author.until_due(full, DAY)
    world.behave(job, (30 * HOUR, 40 * HOUR), work="full")
    yield 9 * DAY


@healthy
def waits_for_long_runs(author, world):
    """A nightly job shares a pool with a weekly one that takes over a day."""
    slow = author.job(author.schedule(WEEKLY), suffix="-slow", takes=20 * HOUR, Image="work", Pool="archive")
    author.job(author.schedule(NIGHTLY, author.choose("Allow", "Forbid")), takes=(HOUR, 3 * HOUR), Pool="archive")
    yield author.until_due(slow.schedules[0], DAY)
    world.behave(slow, (30 * HOUR, 40 * HOUR))
    yield 16 * DAY


@healthy
def workers(author, world):
    """One is triggered, and a schedule keeps the other alive. Each is a fault until an operator marks it."""
    triggered = author.job(Image="work")
    world.trigger(triggered)
    yield HOUR
    world.behave(triggered, FOR_EVER)
    world.trigger(triggered)
    kept = author.schedule(author.choose(FOUR_A_DAY, NIGHTLY), author.choose("Forbid", "Replace"))
    restarted = author.job(kept, suffix="-kept", takes=FOR_EVER, Image="work")
    yield author.days(2.5, 4)
    world.mark_worker(triggered)
    world.mark_worker(restarted)
    yield author.days(3, 4)


@healthy
def dismissed_notices(author, world):
    worker, paused = author.job(takes=FOR_EVER, Image="work"), author.job(author.schedule(NIGHTLY), suffix="-paused")
    world.trigger(worker)
    world.pause_schedule(paused, paused.schedules[0], True)
    yield author.days(1.5, 3)
    world.mark_worker(worker)
    world.dismiss(paused)
    yield 3 * DAY
    world.pause_schedule(paused, paused.schedules[0], False)


@healthy
def long_queue(author, world):
    job = author.job(takes=(3 * HOUR, 7 * HOUR), Image="work", MaxDelaySeconds=10 * DAY)
    for _ in range(15):
        world.trigger(job)
    world.trigger(job, delay=author.days(4, 6))
    yield 8 * DAY


@healthy
def long_group(author, world):
    group = author.group(1, takes=(3 * HOUR, 7 * HOUR), Image="work")
    world.trigger(group, items=12)
    yield 5 * DAY


@healthy
def long_scheduled_group(author, world):
    schedule = author.schedule(WEEKLY, "Allow", name=None)
    author.group(5, schedule, takes=(6 * HOUR, 8 * HOUR), Image="work", Pool=author.name)
    yield 16 * DAY


@healthy
def second_try_succeeds(author, world):
    requeue = {"Times": 2, "DelaySeconds": author.choose(10 * MINUTE, 30 * HOUR)}
    job = author.job(author.schedule(WEEKLY), Requeue=requeue)
    for _ in range(2):
        world.behave(job, SHORT, 1, once=True)
        yield author.until_due(job.schedules[0], 2 * DAY)


@healthy
def paused_queue(author, world):
    job = author.job(author.schedule(NIGHTLY), Pool=author.name)
    pause = author.choose(world.pause_queue, world.pause_pool)
    yield author.days(1, 2)
    pause(job, True)
    yield author.days(2, 3)
    pause(job, False)
    yield 2 * DAY


def _planned_pause(author, world, cadence, seconds):
    job = author.job(author.schedule(cadence), takes=cadence.period // 3, Image="work", Pool=author.name)
    yield author.random.randint(2 * cadence.period, 3 * cadence.period)
    author.choose(world.plan_queue_pause, world.plan_pool_pause)(job, seconds)
    yield 1.7 * seconds


@healthy
def short_planned_pause(author, world):
    yield from _planned_pause(author, world, HOURLY, author.hours(4, 12))


@healthy
def long_planned_pause(author, world):
    yield from _planned_pause(author, world, FOUR_A_DAY, author.hours(36, 80))


@healthy
def paused_and_edited(author, world):
    schedule, others = author.schedule(NIGHTLY), author.choose([], [author.schedule(WEEKLY, name="users")])
    job = author.job(schedule, *others)
    yield author.days(1, 2)
    world.pause_schedule(job, schedule, True)
    yield author.days(1, 3)
    world.behave(job, SHORT, 1, work=schedule.name)  # a run in spite of the pause would show as a fault
    world.edit(job, schedule, author.expression(NIGHTLY))
    yield author.days(2, 3)
    world.heal(job, SHORT)
    world.pause_schedule(job, schedule, False)
    yield 2 * DAY


@healthy
def operator_cancels(author, world):
    job = author.job(author.schedule(WEEKLY), takes=HOUR)
    yield author.until_due(job.schedules[0], 10 * MINUTE)
    for run in world.judge(job).running:
        world.cancel(job, run.id)
    yield author.days(3, 9)


@healthy
def operator_cancels_try(author, world):
    job = author.job(Requeue={"Times": 8, "DelaySeconds": 10 * HOUR})
    world.behave(job, 1, 1)
    first = world.trigger(job)
    yield author.hours(0.1, 15)
    world.cancel(job, first.id)
    world.facts.cancelled_runs |= {run.id for run in world.judge(job).runs}
    yield 2 * DAY


@healthy
def strangers_schedule(author, world):
    job = author.job(author.schedule(NIGHTLY), Visibility="Public", NumberParallelJob=2)
    yield author.days(1, 2)
    world.add_strangers_schedule(job, author.schedule(author.choose(NIGHTLY, WEEKLY), "Forbid", name="theirs"))
    world.behave(job, *author.choose((FOR_EVER, 0), (SHORT, 1)), work="theirs")
    yield 10 * DAY


# Mishaps --------------------------------------------------------------------------------------------------------------


def _hangs(author, world, schedule, **keys):
    job = author.job(schedule, **keys)
    yield author.until_due(schedule, HOUR)
    world.behave(job, FOR_EVER, once=schedule.policy != "Replace")
    yield author.until_due(schedule, author.days(2, 5))
    yield from author.recover(job)


@mishap
def hangs_under_allow(author, world):
    yield from _hangs(author, world, author.schedule(NIGHTLY, "Allow"), NumberParallelJob=author.choose(1, 2))


@mishap
def hangs_under_forbid(author, world):
    yield from _hangs(author, world, author.schedule(NIGHTLY, "Forbid"))


@mishap
def hangs_under_replace(author, world):
    yield from _hangs(author, world, author.schedule(NIGHTLY, "Replace"))


@mishap
def hangs_with_other_keys(author, world):
    yield from _hangs(author, world, author.schedule(author.choose(NIGHTLY, WEEKLY)), **author.extras())


@mishap
def frequent_job_hangs(author, world):
    cadence = author.choose(HALF_HOURLY, HOURLY)
    job = author.job(author.schedule(cadence, author.choose("Allow", "Forbid")), Image="work")
    yield 2 * cadence.period
    world.behave(job, FOR_EVER, once=True)
    yield author.hours(6, 10)
    yield from author.recover(job, watch=3 * HOUR)


@mishap
def first_run_hangs(author, world):
    """Under `Forbid` nothing waits for it, and no success says how long it should take."""
    jobs = [
        author.job(author.schedule(NIGHTLY, policy), suffix=suffix, takes=FOR_EVER, Image="work")
        for policy, suffix in (("Allow", ""), ("Forbid", "-forbid"))
    ]
    yield author.days(3, 5)
    yield from author.recover(*jobs)


@mishap
def hang_is_only_cancelled(author, world):
    job = author.job(author.schedule(WEEKLY), Image="work")
    world.trigger(job)
    yield HOUR
    world.behave(job, FOR_EVER, once=True)
    yield author.until_due(job.schedules[0], author.days(1.5, 3))
    for run in world.judge(job).running:
        world.cancel(job, run.id)
    yield 2 * HOUR
    yield from author.recover(job)


@mishap
def hang_holds_pool(author, world):
    holder = author.job(*author.choose([], [author.schedule(NIGHTLY, "Forbid")]), suffix="-holder", Pool="warehouse")
    victim = author.job(author.schedule(NIGHTLY), Pool="warehouse")
    yield author.days(1, 2)
    world.behave(holder, FOR_EVER, once=True)
    if not holder.schedules:
        world.trigger(holder)
    yield author.days(4, 6)
    yield from author.recover(*author.choose((holder, victim), (victim, holder)))


@mishap
def hang_holds_queue(author, world):
    job = author.job(Image="work")
    world.behave(job, FOR_EVER, once=True)
    for _ in range(4):
        world.trigger(job)
        yield author.hours(0, 20)
    yield author.days(2, 4)
    yield from author.recover(job)


@mishap
def item_goes_wrong(author, world):
    group = author.group(2, author.schedule(NIGHTLY, "Allow", name=None))
    yield author.days(1, 2)
    if author.choose(True, False):
        world.behave(group.members[0], FOR_EVER, once=True)
    else:
        world.behave(group.members[0], SHORT, 1)
    yield author.days(3, 4)
    yield from author.recover(group)


@mishap
def one_schedule_fails(author, world):
    job = author.job(author.schedule(NIGHTLY), author.schedule(NIGHTLY, name="users"), **author.extras())
    yield author.days(0, 2)
    world.behave(job, SHORT, 1, work="orders")
    yield author.days(2, 4)
    if author.choose(True, False):
        world.edit(job, job.schedules[0], author.expression(NIGHTLY))
        yield author.hours(1, 20)
    yield from author.recover(job)


@mishap
def more_schedules_fail(author, world):
    job = author.job(*(author.schedule(NIGHTLY, name=f"customer-{number}") for number in range(4)))
    world.behave(job, SHORT, 1, work="customer-0")
    yield author.days(1, 2)
    world.behave(job, SHORT, 1)
    yield author.days(1, 2)
    yield from author.recover(job)


@mishap
def fails_and_is_paused(author, world):
    job = author.job(author.schedule(WEEKLY))
    world.behave(job, SHORT, 1)
    yield author.until_due(job.schedules[0], author.hours(1, 30))
    world.pause_schedule(job, job.schedules[0], True)
    yield author.hours(1, 30)
    world.pause_schedule(job, job.schedules[0], False)
    yield author.days(1, 2)
    yield from author.recover(job)


@mishap
def quarterly_failure(author, world):
    """The failed run is older than the history."""
    job = author.job(author.schedule(QUARTERLY))
    world.behave(job, SHORT, 1)
    yield author.until_due(job.schedules[0], author.days(33, 40))
    yield from author.recover(job)


@mishap
def triggered_run_fails(author, world):
    job = author.job()
    world.behave(job, SHORT, 1)
    world.trigger(job)
    yield author.days(1, 5)
    yield from author.recover(job)


@mishap
def bad_input(author, world):
    """Some customers' runs fail, and the others' succeed. The last failure comes after a silence."""
    job = author.job(takes=1)
    bad = author.random.sample(range(7), author.choose(1, 3))
    for customer in range(8):
        world.behave(job, 1, int(customer in bad), work=f"customer-{customer}")
        world.trigger(job, work=f"customer-{customer}")
        yield author.choose(0, 0, author.hours(0, 3))
    yield author.days(0.5, 2.5)
    world.behave(job, 1, 1)
    world.trigger(job)
    yield author.hours(2, 20)
    yield from author.recover(job)


@mishap
def daily_reports(author, world):
    """Each day counts. One fails, and an outage skips another."""
    job = author.job(author.schedule(NIGHTLY, "Allow"), CatchUpSeconds=14 * DAY, BackoffLimit=0)
    yield from author.miss(job.schedules[0])
    yield author.hours(2, 20)
    world.behave(job, SHORT, 1, once=True)
    yield author.days(2, 4)
    yield from author.recover(job)


def _flaky(author, world, cadence, one_in):
    job, random = author.job(author.schedule(cadence), BackoffLimit=0), Random(author.random.random())
    world.behave_by(job, lambda: ((1, MINUTE), int(random.randrange(one_in) == 0)))


@mishap
def flaky(author, world):
    _flaky(author, world, author.choose(HALF_HOURLY, HOURLY), 3)
    yield author.days(1.2, 1.6)


def fails_one_in_twenty(author, world):
    """It is played alone, so that it is the cause of every message."""
    _flaky(author, world, FIVE_MINUTES, 20)
    yield author.days(2, 2.2)


@mishap
def tries_keep_failing(author, world):
    job = author.job(author.schedule(WEEKLY), Requeue={"Times": 8, "DelaySeconds": author.hours(6, 10)})
    world.trigger(job)
    yield HOUR
    world.behave(job, SHORT, 1)
    yield author.until_due(job.schedules[0], author.days(2, 3))


@mishap
def fails_and_is_renamed(author, world):
    job = author.job(author.schedule(NIGHTLY))
    world.behave(job, SHORT, 1)
    yield author.until_due(job.schedules[0], author.hours(10, 20))
    author.jobs = [world.rename(job, f"{job.name}-new")]
    yield from author.recover(*author.jobs)


@mishap
def too_slow_for_replace(author, world):
    cadence = author.choose(HOURLY, FOUR_A_DAY)
    job = author.job(author.schedule(cadence, "Replace"), Image="work")
    yield 2 * cadence.period
    world.behave(job, round(cadence.period * 1.2))
    yield author.days(1.5, 2)
    yield from author.recover(job)


@mishap
def falls_behind(author, world):
    job = author.job(author.schedule(FOUR_A_DAY, "Allow"), Image="work")
    yield author.hours(0, 12)
    world.behave(job, (8 * HOUR, 10 * HOUR))
    yield author.days(6, 8)
    yield from author.recover(job)


@mishap
def missed(author, world):
    job = author.job(author.schedule(author.choose(WEEKLY, MONTHLY)), author.schedule(WEEKLY, name="users"))
    yield from author.miss(job.schedules[0])
    yield author.days(1, 5)
    yield from author.recover(job)


@mishap
def missed_and_edited(author, world):
    job = author.job(author.schedule(WEEKLY))
    yield from author.miss(job.schedules[0])
    yield author.hours(2, 30)
    minute, rest = job.schedules[0].expression.split(" ", 1)
    world.edit(job, job.schedules[0], f"{(int(minute) + 15) % 60} {rest}")
    yield author.days(2, 4)
    yield from author.recover(job)


@mishap
def stranger_hides_skip(author, world):
    job = author.job(author.schedule(WEEKLY), Visibility="Public")
    yield from author.miss(job.schedules[0])
    yield author.hours(2, 30)
    run = world.clients["stranger"].trigger(job.name, ["orders"])
    yield author.choose(0, 30)
    if not world.clients["admin"].get(run.id).has_ended:  # another story's outage may have killed it
        world.cancel(job, run.id, "stranger")
    yield author.days(2, 4)
    yield from author.recover(job)


@mishap
def replacement_is_cancelled(author, world):
    """The operator gives up only the newer time. The one whose run it has replaced stays missing."""
    job = author.job(author.schedule(WEEKLY, "Replace"))
    yield author.until_due(job.schedules[0], 2 * HOUR)
    world.behave(job, FOR_EVER)
    for _ in range(2):
        yield author.until_due(job.schedules[0], 10 * MINUTE)
        yield HOUR
    for run in world.judge(job).running:
        world.cancel(job, run.id)
    yield author.days(2, 5)
    yield from author.recover(job)


@mishap
def overdue(author, world):
    job = author.job(author.schedule(WEEKLY), ExpectSuccessSeconds=8 * DAY)
    yield author.until_due(job.schedules[0], HOUR)
    if author.choose(True, False):
        yield from author.miss(job.schedules[0])
    else:
        world.behave(job, SHORT, 1)
        yield author.until_due(job.schedules[0], 0)
    yield author.days(2, 5)
    yield from author.recover(job)


@mishap
def dismissed(author, world):
    """Afterwards the job goes wrong again."""
    job = author.job(author.schedule(WEEKLY))
    for _ in range(2):
        if author.choose(True, False):
            yield from author.miss(job.schedules[0])
        else:
            world.behave(job, SHORT, 1)
            yield author.until_due(job.schedules[0], 0)
        yield author.days(1, 3)
        world.dismiss(job)
    yield 2 * DAY
