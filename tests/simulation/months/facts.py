"""What was declared and done during a simulation. Beside the attempts, the judge knows nothing else.

Times are Unix seconds. The first argument of a run names its work: each schedule and each trigger has its own.
"""

from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import cache
from math import inf

from croniter import croniter

MINUTE, HOUR, DAY = 60, 3600, 86_400


def text(time):
    return datetime.fromtimestamp(time, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


@cache
def next_time(expression, after):
    return croniter(expression, datetime.fromtimestamp(after, UTC)).get_next(float)


@dataclass
class Span:
    """A pause or an outage."""

    start: float
    end: float = inf
    is_planned: bool = False
    """Whether the pause has declared its end."""

    def __contains__(self, time):
        return self.start <= time < self.end


def covered(spans, start, end):
    """How much of the time from `start` to `end` lies in any of the spans."""
    total = 0
    for span in sorted(spans, key=lambda each: each.start):
        total += max(0, min(span.end, end) - max(span.start, start))
        start = max(start, span.end)
    return total


@dataclass(eq=False)
class Schedule:
    """`name` is its argument; a group's schedule has none. `earlier` has the expressions before its edits."""

    name: str | None
    expression: str
    policy: str = "Allow"
    starting_deadline: int = 200
    is_strangers: bool = False
    since: float = inf
    earlier: list[tuple[str, Span]] = field(default_factory=list)
    pauses: list[Span] = field(default_factory=list)

    def declaration(self):
        keys = {"ConcurrencyPolicy": self.policy, "StartingDeadlineSeconds": self.starting_deadline}
        return {"Schedule": self.expression, **keys, **({"Args": [self.name]} if self.name else {})}

    def is_paused(self, now):
        return any(now in each for each in self.pauses)

    def times(self, now):
        """Its due times so far, without the paused ones."""
        for expression, period in (*self.earlier, (self.expression, Span(self.since))):
            time = period.start
            while (time := next_time(expression, time)) <= min(now, period.end):
                if not any(time in pause for pause in self.pauses):
                    yield time


@dataclass(eq=False)
class Job:
    """`keys` is its definition. A group is judged together with its `members`, which nothing else triggers."""

    name: str
    keys: dict
    schedules: list[Schedule] = field(default_factory=list)
    members: list[Job] = field(default_factory=list)
    since: float = inf
    removed_at: float = inf
    triggers: dict[str, float] = field(default_factory=dict)
    """When each triggered piece of work was due."""
    pauses: list[Span] = field(default_factory=list)
    pool_pauses: list[Span] = field(default_factory=list)
    groups: dict[str, list[str]] = field(default_factory=dict)
    """For the work of each item of a triggered group, that of all its items."""
    dismissals: list[float] = field(default_factory=list)
    notices_dismissed_at: float = -inf
    marked_at: float = inf
    """When an operator has marked it as a permanent worker."""
    repaired_at: float = -inf
    cancelled: dict[tuple[str, str | None, float | None], float] = field(default_factory=dict)
    """When an operator has cancelled a run, by its job, its work and its scheduled time."""

    @property
    def dismissed_at(self):
        return max(self.dismissals, default=-inf)

    @property
    def catches_up(self):
        return "CatchUpSeconds" in self.keys

    @property
    def programs(self):
        return self.members or [self]

    @property
    def names(self):
        return {self.name, *(each.name for each in self.members)}

    @property
    def pools(self):
        return {each.keys["Pool"] for each in self.programs if "Pool" in each.keys}


@dataclass
class Facts:
    jobs: list[Job] = field(default_factory=list)
    """Those that the configuration has now."""
    outages: list[Span] = field(default_factory=list)
    cancelled_runs: set[str] = field(default_factory=set)
    """The ids, whoever has cancelled them."""
    made_up_runs: set[str] = field(default_factory=set)
    """The ids of the runs that an operator has started for a scheduled time."""
    hung_runs: set[str] = field(default_factory=set)
    """The ids of the runs that would never end by themselves."""

    def after_outages(self, due, delay):
        """When something that takes `delay` from `due` is over. An outage that interrupts it starts it again."""
        for outage in self.outages:
            if outage.start <= due + delay:
                due = max(due, outage.end)
        return due + delay
