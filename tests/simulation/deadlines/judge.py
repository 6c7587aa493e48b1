"""Works out from the facts and the attempts which work was late, and compares that with the fault `WorkLate`.

Work is late from its deadline until it is done or given up. Take an export that is due at 02:00, has `DoneBy: 06:00`,
and succeeds at 07:00:

    until 06:00      no look may find the fault, and no message may name it
    06:00 to 06:02   a message must name it
    06:00 to 07:00   every look must find it
    from 07:00       no look may find it, and its end is `Resolved`

Each bound has an earliest and a latest time, which differ only where the manual leaves room.
"""

from collections import defaultdict
from dataclasses import dataclass
from math import inf

from tests.simulation.deadlines.facts import Job, Work, key_of
from tests.simulation.months.facts import DAY, HOUR, MINUTE, text
from tests.simulation.months.verdicts import Bounds

PROMISED = 2 * MINUTE
"""From a deadline to its message."""

FURTHER_MISSES = HOUR
"""While a job's fault is open, the manual promises a message about further misses only once in this time."""

MOMENT = 2
"""From a program's exit to the record of it."""


@dataclass(eq=False)
class Piece:
    """What one job with `DoneBy` has to do for one `Work`."""

    job: Job
    work: Work
    deadline: Bounds
    """After an edit of the key, each of its values may apply."""
    over_at: Bounds
    done_at: float
    """A later success of its schedule can still do work that was given up."""

    def is_late(self, now):
        return self.deadline.upper <= now < self.over_at.lower

    def may_be_late(self, now):
        return self.deadline.lower <= now < self.over_at.upper + MOMENT

    @property
    def is_missed(self):
        return self.is_late(self.deadline.upper)

    def __str__(self):
        over = "never over" if self.over_at.upper == inf else f"over at {text(self.over_at.upper)}"
        return f"{self.work}, to be done by {text(self.deadline.upper)}, {over}"


class Successes:
    def __init__(self, attempts):
        self._ends = defaultdict(dict)
        """By the job and the work's key: when each item has first succeeded."""
        for each in (each for each in attempts if each.exit_code == 0):
            self._ends[each.job, key_of(each)].setdefault(each.args, each.finished_at.timestamp())

    def own(self, job, work, items=1):
        if job.members:
            return max(self.own(each, work, work.items) for each in job.members)
        ends = self._ends[job.name, work.key].values()
        return max(ends) if len(ends) == items else inf

    def later(self, job, work, works):
        """Without `CatchUpSeconds`, a success for a later time of the schedule does the work too."""
        if job.catches_up or not work.is_scheduled:
            return inf
        return min(
            (self.own(job, each) for each in works if each.name == work.name and each.due > work.due), default=inf
        )


def pieces_of(world):
    successes = Successes(world.simulation.attempts)
    for first in world.firsts:
        for job in (each for each in first.chain() if each.done_by):
            before = [each for each in first.chain() if job in each.chain()]
            for work in first.works:
                done_at = min(successes.own(job, work), successes.later(job, work, first.works))
                over_at = min(done_at, work.given_up.get(job, inf))
                # Once a job before it has gone on to a later time, nothing is left to wait for.
                overtaken_at = min(successes.later(each, work, first.works) for each in before)
                edits = [(at, value) for at, value in job.edits if at > work.due - DAY]
                values = [value for _, value in edits] + [job.done_by]
                edited_at = [at for at, _ in edits if at < over_at]
                deadlines = [work.deadline(value) for value in values[: len(edited_at) + 1]]
                deadline = Bounds(min(deadlines), max(deadlines + edited_at))
                yield Piece(job, work, deadline, Bounds(min(over_at, overtaken_at), over_at), done_at)


def least_count(pieces):
    """Without `CatchUpSeconds`, all times of a schedule may count as one."""
    return len({each.work if each.job.catches_up else each.work.name for each in pieces})


def wrong_looks(pieces, looks):
    """`pieces` are those of one job. `looks` has the time of each look, and the faults `WorkLate` that it has found."""
    for now, faults in looks:
        late, allowed = (
            [each for each in pieces if each.is_late(now)],
            [each for each in pieces if each.may_be_late(now)],
        )
        if late and not faults:
            yield "a miss is no fault", now, late[0]
        elif faults and not allowed:
            yield "work that is on time is a fault", now, faults
        elif len(faults) > 1:
            yield "late twice", now, faults
        elif faults and not least_count(late) <= faults[0].get("Late", 0) <= len(allowed):
            yield "wrong count", now, f"{faults}; late are {list(map(str, allowed))}"


def wrong_messages(pieces, entries, facts):
    """`entries` are the faults `WorkLate` of one job in the messages, each with its time and its list."""
    named_at = [at for at, name, _ in entries if name != "Ended"]
    for piece in pieces:
        earlier = [each for each in entries if each.at < piece.deadline.upper]
        is_open = earlier and earlier[-1].list != "Ended"
        quiet_until = max(each.at for each in earlier if each.list == "Began") + FURTHER_MISSES if is_open else -inf
        due = facts.after_outages(max(piece.deadline.upper, quiet_until), PROMISED)
        if piece.is_late(due) and not any(piece.deadline.lower <= at <= due for at in named_at):
            yield "a miss is not sent within two minutes", due, piece
    began_at = None
    for at, name, entry in entries:
        if name == "Began":
            began_at = began_at or at
            if not any(each.may_be_late(at) for each in pieces):
                yield "work that is on time is sent", at, entry
        elif name == "Ended":
            yield from _wrong_end(pieces, began_at or at, at, entry)
            began_at = None
    if began_at:
        yield "the fault never ends", began_at, entries[-1]


def _wrong_end(pieces, began_at, at, entry):
    was_late = [
        each for each in pieces if each.is_late(max(began_at, each.deadline.upper)) and each.deadline.upper <= at
    ]
    for piece in was_late:
        if piece.is_late(at):
            yield "the fault ends while work is late", at, piece
        elif piece.over_at.upper <= at < piece.done_at and entry["Outcome"] == "Resolved":
            yield "work that was given up is resolved", at, piece
