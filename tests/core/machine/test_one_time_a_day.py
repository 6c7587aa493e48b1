"""However a schedule with `CatchUpSeconds` is moved, `retry --missing` leaves each day, week or month with one success.

The judge knows nothing of moves. It only counts the successes by their scheduled dates.
"""

from datetime import date
from random import Random

import pytest
from msgspec.structs import replace

from slimjobs.core.decide.commands import Repetition, RetryMissing, RunRequest
from tests.core.machine.support.subscriptions import report, subscribe
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, Scene

WORLD = "UTC", "Europe/Paris", "America/New_York", "Asia/Tokyo", "Pacific/Honolulu", "Pacific/Kiritimati"

PERIODS = {
    "day": (1, ["* * *"], date.toordinal),
    "week": (7, ["* * 1", "* * 4", "* * 0"], lambda day: (day.toordinal() - 1) // 7),
    "month": (30, ["1 * *", "15 * *", "L * *"], lambda day: 12 * day.year + day.month),
}
"""The length in days, the day fields of some expressions, and the number of a date's period."""


class Story:
    def __init__(self, seed, period, zones, **settings):
        self.random = Random(seed)
        self.days, self.day_fields, self.number_of = PERIODS[period]
        self.zones = zones
        self.is_declared = seed % 2 == 1
        window = self.random.choice((HOUR, 7 * DAY))
        self.scene = Scene(jobs={"dump": replace(JOB, catch_up_seconds=window)}, **settings)
        self.done = []

    def move(self):
        expression = f"30 {self.random.choice((0, 1, 9, 23))} {self.random.choice(self.day_fields)}"
        plan = replace(report("acme", expression, deadline=200), time_zone=self.random.choice(self.zones))
        if self.is_declared:
            self.scene.declare([plan])
        else:
            subscribe(self.scene, plan)

    def wait(self):
        self.scene.wait(self.random.randrange(20 * HOUR * self.days))

    def outage(self):
        self.scene.outage(self.random.randrange(1, 2 * DAY * self.days))

    def end_runs(self, failure_rate=0.4):
        self.scene.wait(3)
        while runs := self.scene.active():
            if self.random.random() < failure_rate:
                self.scene.fail(runs[0])
            else:
                self.done.append(self.number_of(date.fromisoformat(self.scene.state.active[runs[0]].scheduled_date)))
                self.scene.succeed(runs[0])
            self.scene.wait(3)

    def repair(self):
        """It makes up each item without naming its input, so the state must know the item's day."""
        self.scene.wait(60)
        self.end_runs(failure_rate=0)
        for item in self.scene.missing():
            repetition = Repetition(item.id, item.run, RunRequest(self.scene.new_id(), "dump"))
            self.scene.send(RetryMissing("dump", (repetition,), internal=True))
        self.end_runs(failure_rate=0)

    def play(self):
        self.move()
        self.scene.wait((self.days + 1) * DAY)
        for _ in range(14):
            self.random.choice((self.move, self.move, self.wait, self.outage, self.end_runs))()
        self.scene.wait(3 * self.days * DAY)
        self.repair()
        assert sorted(self.done) == list(range(min(self.done), max(self.done) + 1))
        assert self.scene.faults() == []


@pytest.mark.slow_after(3)
@pytest.mark.parametrize("period", PERIODS)
@pytest.mark.parametrize("seed", range(6))
def test_each_period_has_one_success_after_the_repair(seed, period):
    Story(seed, period, WORLD).play()


@pytest.mark.parametrize("period", PERIODS)
@pytest.mark.parametrize("seed", range(2))
def test_moves_within_a_zone_keep_their_periods_while_the_level_is_held(seed, period):
    Story(seed, period, ["Asia/Tokyo"], event_level=11).play()
