"""What people have declared, asked for and decided. Beside the attempts, the judge knows nothing else.

Times are Unix seconds. The parameter `WORK` names a customer or an order, and follow-ups and items inherit it.
"""

from dataclasses import dataclass, field
from datetime import datetime, time, timedelta
from itertools import count
from zoneinfo import ZoneInfo

from tests.simulation.months.facts import HOUR, MINUTE, text


def times_of_day(clock, zone, after):
    """Once a day. A time that the clocks skip is the moment of the jump, and of a repeated one the first counts."""
    zone = ZoneInfo(zone)
    first_day = datetime.fromtimestamp(after, zone).date()
    for days in count():
        local = datetime.combine(first_day + timedelta(days), time.fromisoformat(clock))
        while datetime.fromtimestamp(local.replace(tzinfo=zone).timestamp(), zone).replace(tzinfo=None) != local:
            local += timedelta(minutes=1)
        if (instant := local.replace(tzinfo=zone).timestamp()) > after:
            yield instant


@dataclass(eq=False)
class Work:
    """A scheduled time or a trigger. It is work of its job, and of all that job's items and follow-ups."""

    name: str
    due: float
    zone: str
    is_scheduled: bool
    items: int = 1
    """How many runs each job of a group gets."""
    given_up: dict[Job, float] = field(default_factory=dict)

    @property
    def key(self):
        return self.name, self.due if self.is_scheduled else None

    def deadline(self, done_by):
        if ":" in done_by:
            return next(times_of_day(done_by, self.zone, self.due))
        return self.due + int(done_by[:-1]) * {"m": MINUTE, "h": HOUR}[done_by[-1]]

    def do_clocks_change_before(self, deadline):
        zone = ZoneInfo(self.zone)
        return len({datetime.fromtimestamp(each, zone).utcoffset() for each in (self.due - HOUR, deadline + HOUR)}) > 1

    def __str__(self):
        return f"{self.name}, due at {text(self.due)} ({self.zone})"


def key_of(attempt):
    """The `key` of the attempt's work."""
    return attempt.parameters["WORK"], attempt.scheduled_at and attempt.scheduled_at.timestamp()


@dataclass(eq=False)
class Job:
    """Only the first job of a chain has `works`, which include the future times of its schedules."""

    name: str
    keys: dict
    usual: float = 0
    """The median duration of its attempts."""
    members: list[Job] = field(default_factory=list)
    follow_ups: list[Job] = field(default_factory=list)
    works: list[Work] = field(default_factory=list)
    edits: list[tuple[float, str]] = field(default_factory=list)
    """When `DoneBy` was changed, and its value until then."""

    @property
    def done_by(self):
        return self.keys.get("DoneBy")

    @property
    def catches_up(self):
        return "CatchUpSeconds" in self.keys

    def chain(self):
        """Itself, and every job that runs because of it."""
        return [self, *(job for each in (*self.members, *self.follow_ups) for job in each.chain())]
