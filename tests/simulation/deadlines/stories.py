"""The jobs of three teams, and what their people and customers do. No story says what the service should report.

Each seed lasts eight weeks of a spring or an autumn, in which the clocks change in Berlin, New York and Sydney.
"""

from contextlib import suppress
from datetime import UTC, datetime
from random import Random
from zoneinfo import ZoneInfo

from slimjobs.client import RequestRefused
from tests.simulation.deadlines.facts import Job, times_of_day
from tests.simulation.deadlines.world import World
from tests.simulation.months.facts import DAY, HOUR, MINUTE, text

ZONES = ("Europe/Berlin", "America/New_York", "Australia/Sydney", "Asia/Kolkata")
DAYS = 56
CATCH_UP = {"CatchUpSeconds": 14 * DAY}
TRIES = {"Requeue": {"Times": 2, "DelaySeconds": 10 * MINUTE}}


def _chains(random):
    def job(name, minutes, *follow_ups, **keys):
        """An outage kills a process, and spares a container."""
        program = random.choice(({"Command": ["work"]}, {"Image": "work"}))
        attempts = {} if "Requeue" in keys else {"BackoffLimit": random.choice((0, 0, 1))}
        return Job(name, {**program, **attempts, **keys}, minutes * MINUTE, follow_ups=list(follow_ups))

    def maybe(keys):
        return random.choice((keys, {}))

    nightly = maybe(CATCH_UP)
    prices = job("shop-prices", 20, DoneBy="5h", **nightly)
    ledger = job("billing-ledger", 45, prices, DoneBy="04:30", **nightly)
    clean = job("data-clean", 40, ledger, **nightly)
    sources = [job("data-orders", 30, **CATCH_UP), job("data-stock", 35, DoneBy="80m", **CATCH_UP)]
    close = job("billing-close", 30, DoneBy="3h", **CATCH_UP)
    mail = job("shop-mail", 2, DoneBy="40m")
    resize = job("shop-resize", 6, NumberParallelJob=2, AllowedOverrides=["Args", "Parameters"])
    return [
        job("data-export", 90, DoneBy="06:00", Pool="warehouse", **maybe(CATCH_UP)),
        job("shop-reindex", 240, Pool="warehouse"),
        job("data-import", 50, clean, **nightly, **maybe(TRIES)),
        job("billing-report", 20, DoneBy="09:00", **maybe(CATCH_UP), **maybe(TRIES)),
        job("billing-invoice", 3, mail, DoneBy="15m", MaxDelaySeconds=DAY, **maybe(TRIES)),
        Job("data-sources", {"DoneBy": "02:30", **CATCH_UP}, members=sources, follow_ups=[close]),
        Job("shop-album", {"DoneBy": "30m"}, members=[resize]),
        job("shop-sync", 12, DoneBy=random.choice(("30m", "9h")), Visibility="Public", AllowedOverrides=["Parameters"]),
        job("shop-upload", 60, DoneBy="17:00"),
    ]


def world_of(seed, days=DAYS):
    random = Random(seed)
    month, day = random.choice(((2, 22), (9, 20)))
    start = int(datetime(random.randrange(2030, 2040), month, day, 12, tzinfo=UTC).timestamp()) + 7
    return World(seed, start, start + days * DAY, random.choice(ZONES), _chains(random))


def stories_of(seed, world):
    """They end when all work is done, a few days after the last due time."""
    world.deploy()
    stories = [nights, customers, orders, albums, uploads, reindexing, strangers, bad_hours, pauses, edits, outages]
    endless = [each(Random(f"{seed} {each.__name__}"), world) for each in stories]
    return [*(_until_end(world, each) for each in endless), operator(Random(seed), world)]


def _until_end(world, story):
    for seconds in story:
        yield min(seconds, max(world.end - world.now, 0))
        if world.now >= world.end:
            return


def _until(world, clock, zone):
    return next(times_of_day(clock, zone, world.now)) - world.now


def _hours(random, least, most):
    return round(random.uniform(least, most) * HOUR)


def _is_done(world, job):
    return world.is_idle(job) and not any(world.admin.missing(job=job.name))


# Work -----------------------------------------------------------------------------------------------------------------


def nights(random, world):
    """Once, somebody asks for an export of a day before its schedule existed."""
    jobs, before = world.jobs, world.now - 3 * DAY
    world.set_schedule(jobs["data-export"], "all", ["02:00"], ZONES[0])
    world.set_schedule(jobs["data-import"], "all", ["00:30"], random.choice((*ZONES[:3], None)))
    world.set_schedule(jobs["data-sources"], "all", ["00:45"], random.choice(ZONES[:3]))
    world.set_schedule(jobs["shop-sync"], "all", ["04:10", "12:10", "20:10"], "UTC")
    yield _hours(random, 100, 1000)
    world.note(jobs["data-export"], "a backfill")
    past = datetime.fromtimestamp(next(times_of_day("02:00", ZONES[0], before)), UTC)
    world.admin.run_schedule("data-export", "all", make_up_for=past)


def customers(random, world):
    """Five share a zone, and so a queue. In their afternoons, customers move their report or pause it."""
    job = world.jobs["billing-report"]
    zones = dict(enumerate([random.choice(ZONES[:3])] * 4 + [*ZONES]))

    def choose_time(number):
        clock = random.choice(("06:00", "06:00", "06:30", "07:00"))
        world.set_schedule(job, f"customer-{number}", [clock], zones[number])

    for number in zones:
        choose_time(number)
    while True:
        yield _hours(random, 24, 100)
        number = random.choice(list(zones))
        yield _until(world, "15:03", zones[number])
        if datetime.fromtimestamp(world.now, ZoneInfo(zones[number])).hour != 15:
            continue  # the service was down
        if random.random() < 0.5 and _is_done(world, job):
            world.pause_schedule(job, f"customer-{number}")
        else:
            choose_time(number)


def orders(random, world):
    while True:
        yield _hours(random, 2, 20)
        delay = random.choice((0, 0, 0, _hours(random, 1, 20)))
        for _ in range(random.choices((1, 2, 3, 8), (10, 4, 2, 1))[0]):
            world.trigger(world.jobs["billing-invoice"], delay=delay)


def albums(random, world):
    while True:
        yield _hours(random, 10, 90)
        world.trigger(world.jobs["shop-album"], items=random.choice((2, 3, 4, 4, 14)))


def uploads(random, world):
    while True:
        yield _until(world, "13:00", world.default_zone) + _hours(random, 0, 5)
        world.trigger(world.jobs["shop-upload"])


def reindexing(random, world):
    """It takes the pool that the export needs."""
    while True:
        yield _hours(random, 0, 100)
        yield _until(world, "22:00", ZONES[0]) + _hours(random, 0, 4)
        world.trigger(world.jobs["shop-reindex"])


def strangers(random, world):
    """Their runs have no deadline."""
    while True:
        yield _hours(random, 40, 200)
        world.note(world.jobs["shop-sync"], "a stranger triggers it")
        for _ in range(4):
            with suppress(RequestRefused):
                world.stranger.trigger("shop-sync", parameters={"WORK": "stranger"})


# Mishaps --------------------------------------------------------------------------------------------------------------


def bad_hours(random, world):
    """A database is slow."""
    while True:
        yield _hours(random, 10, 60)
        job = random.choice(list(world.jobs.values()))
        world.slowness[job] = random.uniform(1.5, 3)
        world.note(job, f"it is {world.slowness[job]:.1f} times as slow")
        yield _hours(random, 6, 30)
        world.slowness[job] = 1


def pauses(random, world):
    while True:
        yield _hours(random, 30, 130)
        job, seconds = random.choice(list(world.jobs.values())), _hours(random, 1, 30)
        path = f"/pools/{job.keys['Pool']}" if "Pool" in job.keys else f"/queues/{job.name}"
        if random.random() < 0.5:
            world.post(job, f"{path}/pause", {"Until": text(world.now + seconds)})
            yield seconds
        else:
            world.post(job, f"{path}/pause")
            world.start(_resume(world, job, path, seconds))
            yield seconds


def _resume(world, job, path, seconds):
    yield seconds
    world.post(job, f"{path}/resume")


def edits(random, world):
    values = {
        "data-export": ("05:30", "06:00", "5h"),
        "billing-report": ("08:45", "09:00", "09:30"),
        "billing-invoice": ("15m", "20m"),
        "billing-ledger": ("04:00", "04:30"),
    }
    while True:
        yield _hours(random, 50, 300)
        name = random.choice(list(values))
        world.edit(world.jobs[name], random.choice(values[name]))


def outages(random, world):
    while True:
        yield _hours(random, 100, 350)
        world.outage(random.choice((5, _hours(random, 0, 0.5), _hours(random, 1, 10), _hours(random, 20, 30))))


def operator(random, world):
    """Looks twice a day, and often leaves things for later. At the end, the operator sees all work through."""
    while world.now < world.end + 3 * DAY:
        yield _hours(random, 6, 18)
        world.is_healthy = world.now > world.end
        for attempt in [each for each in world.hung if each.started_at.timestamp() < world.now - 4 * HOUR]:
            world.cancel(attempt)
        for first in world.firsts:
            choice = "repeat" if world.is_healthy else random.choice(("repeat", "repeat", "repeat", "dismiss", "wait"))
            if choice == "repeat":
                world.repeat_missing(first)
            elif choice == "dismiss" and world.is_idle(first):
                world.dismiss_missing(first)
