"""Compares what the webhooks of three teams hear with what a webhook with `Faults: true` hears.

A job's name begins with that of its team. A team must hear of the faults of its own jobs exactly as the other webhook
does, and of nothing else but `WorkHeldUp`: its follow-up waits for a job of another team. Times are Unix seconds.

A list names at most ten faults. So what a list that was cut may have held is not demanded.
"""

from collections import defaultdict
from itertools import pairwise
from math import inf
from typing import NamedTuple

from tests.simulation.fault_receiver import LISTS, MAX_LISTED, described, time_of
from tests.simulation.months.facts import DAY, HOUR, MINUTE

TEAMS = ("billing", "data", "shop")
EVERYTHING = "ops"
_URL = "http://127.0.0.1/unused"
WEBHOOKS = {
    EVERYTHING: {"Url": _URL, "Faults": True},
    **{team: {"Url": _URL, "Faults": [f"{team}-*"]} for team in TEAMS},
}
HELD_UP = "WorkHeldUp"
LAG = 20 * MINUTE
"""A simulation looks at least every 15 minutes, and a message may then wait for its turn."""


class JobFacts(NamedTuple):
    pool: str | None
    before: set[str]
    """The jobs whose success it waits for."""
    scheduled_times: list[float]


class Heard(NamedTuple):
    at: float
    list: str
    entry: dict


class Life(NamedTuple):
    """A fault, from its first entry to its end."""

    began_at: float
    ended_at: float
    entry: dict
    """The last one."""


def entries_of(messages, webhook):
    bodies = (each.body for each in messages if each.webhook == webhook)
    return [Heard(time_of(body), name, entry) for body in bodies for name in LISTS for entry in body["data"][name]]


class Channel:
    def __init__(self, messages, webhook):
        self.name = webhook
        self.messages = [each for each in messages if each.webhook == webhook]
        self.entries = entries_of(messages, webhook)
        self.by_id = defaultdict(list)
        for each in (each for each in self.entries if each.list != "Notices"):
            self.by_id[each.entry["FaultId"]].append(each)
        self.lives = [
            Life(heard[0].at, heard[-1].at if heard[-1].list == "Ended" else inf, heard[-1].entry)
            for heard in self.by_id.values()
        ]

    def was_cut(self, name, since, until):
        bodies = (each.body for each in self.messages if since <= time_of(each.body) <= until)
        return any(MAX_LISTED == len(each["data"][name]) < each["data"][f"{name}Count"] for each in bodies)


def wrong_hearing(messages, jobs, facts):
    """`jobs` has the `JobFacts` of every name. All faults must be over. Yields a name, a rule, a time and a detail."""
    everything = Channel(messages, EVERYTHING)
    yield from ((EVERYTHING, *each) for each in _wrong_ids(everything, facts))
    for team in (Channel(messages, each) for each in TEAMS):
        own = {name: each for name, each in jobs.items() if name.startswith(f"{team.name}-")}
        found = (
            *_wrong_ids(team, facts),
            *_wrong_messages(team, jobs.keys() - own.keys()),
            *_differences(team, everything, own),
            *_wrong_outages(team, everything, own, facts),
        )
        yield from ((team.name, *each) for each in found)
        for name, job in own.items():
            yield from (
                (name, *each) for each in _wrong_holdups(team, everything, name, job.before - own.keys(), facts)
            )


def _wrong_ids(channel, facts):
    """An id begins, is repeated daily, and ends once. A brief fault has only its end.

    Only a further missed deadline is in `Began` again.
    """
    for fault_id, heard in channel.by_id.items():
        first, last, lists = heard[0], heard[-1], [each.list for each in heard]
        deadlines = [each.entry.get("DeadlineTimestamp") for each in heard if each.list == "Began"]
        if len(set(deadlines)) < len(deadlines) or "Ended" in lists[:-1]:
            yield "an id is used again", last.at, f"{fault_id}: {lists}"
        if first.list == "Ongoing" and not channel.was_cut("Began", 0, first.at):
            yield "a fault has not begun", first.at, fault_id
        if last.list != "Ended" and not channel.was_cut("Ended", last.at, inf):
            yield "a fault never ends", last.at, fault_id
        for earlier, later in pairwise(heard):
            due = facts.after_outages(earlier.at + DAY, LAG)
            if later.at > due and not channel.was_cut("Ongoing", earlier.at, due):
                yield "a fault is not repeated daily", due, fault_id


def _wrong_messages(team, other_jobs):
    for message in team.messages:
        data, at = message.body["data"], time_of(message.body)
        if found := sorted(each for each in other_jobs if each.encode() in message.content):
            yield "it gets the name of another team's job", at, f"{found} in {data}"
        if not any(data[name] for name in LISTS):
            yield "empty message", at, described(message.body)
        # `OngoingCount` includes faults that have returned, and are held back.
        recent = {each.entry["Key"] for each in team.lives if each.began_at <= at < each.ended_at + 2 * DAY}
        has_gaps = team.was_cut("Began", 0, at)
        for name in LISTS:
            most = len(recent) if name == "Ongoing" else len(data[name])
            if data[f"{name}Count"] > most and len(data[name]) < MAX_LISTED and not has_gaps:
                yield "it gets a count of other faults", at, described(message.body)


def _differences(team, everything, own):
    """A beginning and an end come at the same time to both. A notice may come with either's next daily message."""
    subjects = {*own, *(f"PoolPaused/{each.pool}" for each in own.values())}

    def is_own(entry):
        return entry["Job"] in subjects or entry["Key"] in subjects

    def identity(heard):
        return heard.list, heard.entry.get("FaultId") or heard.entry["Key"], heard.entry.get("Outcome")

    expected = [each for each in everything.entries if is_own(each.entry)]
    got = [each for each in team.entries if each.entry["Kind"] not in (HELD_UP, "Outage")]
    for rule, entries, other in (("it does not hear", expected, team), ("only it hears", got, everything)):
        times = defaultdict(list)
        for each in other.entries:
            times[identity(each)].append(each.at)
        for each in (each for each in entries if each.list != "Ongoing"):
            lag = DAY + LAG if each.list == "Notices" else 0
            is_heard = any(abs(at - each.at) <= lag for at in times[identity(each)])
            if not is_heard and not other.was_cut(each.list, each.at - lag, each.at + lag):
                yield f"{rule} of {each.list} {each.entry['Kind']}", each.at, each.entry
    for each in team.entries:
        if not (is_own(each.entry) or each.entry["Kind"] == "Outage"):
            yield "it hears of another team's fault", each.at, each.entry


def _wrong_outages(team, everything, own, facts):
    """An outage concerns a team if it has skipped a time of its jobs. One within three hours may still have run."""
    times = [time for job in own.values() for time in job.scheduled_times]
    for outage in facts.outages:
        until = facts.after_outages(outage.end, LAG)
        is_sent, is_heard = (
            any(each.entry["Kind"] == "Outage" and outage.end <= each.at <= until for each in channel.entries)
            for channel in (everything, team)
        )
        if is_sent and not is_heard and any(outage.start < each < outage.end - 3 * HOUR for each in times):
            yield "it does not hear of an outage", outage.end, outage
        # A restart can delay the notice of the outage before it.
        since = min(each.start for each in facts.outages if facts.after_outages(each.end, LAG) >= outage.end)
        if is_heard and not any(since <= each <= until for each in times):
            yield "it hears of an outage that has skipped none of its times", outage.end, outage


def _wrong_holdups(team, everything, job, hidden, facts):
    """`hidden` are the jobs before `job` that belong to other teams."""
    causes = [each for each in everything.lives if each.entry["Job"] in hidden]
    holdups = [each for each in team.lives if (each.entry["Kind"], each.entry["Job"]) == (HELD_UP, job)]
    for cause in (each for each in causes if each.entry["Key"].startswith("RunFailed/")):
        # A fault that returns may be held back for two hours, and an end for one.
        due = facts.after_outages(cause.began_at, 2 * HOUR + LAG)
        if due + HOUR + LAG < cause.ended_at and not any(each.began_at <= due < each.ended_at for each in holdups):
            yield "it does not hear that its work is held up", due, cause.entry
    for holdup in holdups:
        during = [each for each in causes if each.began_at <= holdup.ended_at and holdup.began_at <= each.ended_at]
        if not during:
            yield "its work is not held up", holdup.began_at, holdup.entry
        given_up = [
            each
            for each in during
            if each.entry["Key"].startswith("RunFailed/") and each.entry.get("Outcome") == "Closed"
        ]
        if holdup.entry.get("Outcome") == "Resolved" and any(each.ended_at <= holdup.ended_at for each in given_up):
            yield "held up work that was given up is resolved", holdup.ended_at, holdup.entry
