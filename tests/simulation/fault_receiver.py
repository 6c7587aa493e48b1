"""What the receiver of a webhook with `Faults` knows, from the Standard payloads alone, and the rules that they obey.

Times are Unix seconds. A list names at most ten faults, and a message can be given up, so the receiver's knowledge can
have gaps. It then draws no conclusion that depends on them, until a message lists all that is ongoing.
"""

from collections import Counter
from datetime import datetime
from math import inf

MINUTE, HOUR, DAY = 60, 3600, 86_400
HELD_BACK = 2 * DAY
"""A job's fault is held back if it returns within a day of its end, and then for at most a day."""
MAX_LISTED = 10
MIN_DOUBLED = 10
"""So many failed triggered runs can bring the daily message forward."""
LISTS = ("Began", "Ended", "Ongoing", "Notices")


def time_of(payload):
    return datetime.fromisoformat(payload["timestamp"]).timestamp()


def described(payload):
    """A message in one line."""
    data = payload["data"]
    lists = (
        f"{name} {data[name + 'Count']} {[(each['Key'], each['Failures']) for each in data[name]]}" for name in LISTS
    )
    return f"{payload['timestamp']} {', '.join(lists)}"


def outages_of(payload):
    return [each for each in payload["data"]["Notices"] if each["Kind"] == "Outage"]


class FaultReceiver:
    """`was_clock_ahead` tells whether a timestamp may come from a clock that was set ahead.

    A message has the time of the leader's clock, so the one after such a message may have an earlier time.
    `may_return_at_once(entry, time)` tells whether a failure may be of a schedule that is not due within the hour.
    """

    def __init__(self, was_clock_ahead=lambda _: False, may_return_at_once=lambda *_: False):
        self._may_return_at_once = may_return_at_once
        self._was_clock_ahead = was_clock_ahead
        self.payloads = []
        self.open = {}
        """The latest entry of each fault that has begun and not ended, by its key."""
        self.unnamed = 0
        """At most so many further faults are open, which were only counted."""
        self.doubtful = set()
        """The keys in `open` whose end may have been only counted."""
        self.ended_at = {}
        self.returned = set()
        """The keys that last began within an hour of their end."""
        self.failures = Counter()
        """The sum of `Failures`, by job."""
        self.has_missed = self._has_unknown_ends = False
        self._last_at = self._unknown_ends_at = -inf

    @property
    def knows_all(self):
        return not (self.unnamed or self.doubtful)

    def miss(self):
        """A message was given up, so anything may have begun or ended."""
        self.has_missed = self._has_unknown_ends = True
        self.unnamed, self.doubtful = inf, set(self.open)

    def forget_times(self):
        """The service's clock was reset, so later timestamps cannot be compared with earlier ones."""
        self._last_at, self._has_unknown_ends = -inf, True
        self.ended_at.clear()

    def receive(self, payload):
        """Take a message that is not a repeated delivery. Returns the rules that it breaks."""
        data, at = payload["data"], time_of(payload)
        broken = [*_malformed(payload)]
        if abs(at - self._last_at) < MINUTE or (at < self._last_at and not self._was_clock_ahead(self._last_at)):
            broken.append(f"it comes {at - self._last_at} s after the last message")
        self._last_at = at
        earlier = {each["Key"] for message in self.payloads for each in outages_of(message)}
        broken += (f"{each['Key']} is repeated" for each in outages_of(payload) if each["Key"] in earlier)
        self.payloads.append(payload)
        for entry in (each for name in LISTS for each in data[name]):
            self.failures[entry["Job"]] += entry["Failures"]
        broken += [*self._end(data, at), *self._continue(data, at), *self._begin(data, at)]
        return broken

    def _end(self, data, at):
        for entry in data["Ended"]:
            key = entry["Key"]
            was_held_back = entry["Job"] and (key in self.ended_at or at - self._unknown_ends_at < HELD_BACK)
            if self.open.pop(key, None) is None and not (was_held_back or self.unnamed):
                yield f"{key} ends, but is not open"
            self.doubtful.discard(key)
            self.ended_at[key] = at
        counted = data["EndedCount"] - len(data["Ended"])
        if counted <= 0:
            return
        self._has_unknown_ends = True
        self.doubtful = set(self.open)
        if len(data["Ended"]) < MAX_LISTED:
            yield f"{counted} ends are not named"

    def _continue(self, data, at):
        listed, count = {each["Key"]: each for each in data["Ongoing"]}, data["OngoingCount"]
        least = len(self.open) - len(self.doubtful)
        if not least <= count <= len(self.open) + self.unnamed + self._most_held_back(at):
            yield f"{count} faults are ongoing, but open are {sorted(self.open)}"
        if not self.unnamed and (unknown := listed.keys() - self.open.keys()):
            yield f"{sorted(unknown)} are ongoing, but have not begun"
        if len(listed) == count or ((listed or data["FollowsLoss"]) and len(listed) < MAX_LISTED):
            if omitted := self.open.keys() - self.doubtful - listed.keys():
                yield f"{sorted(omitted)} are open, but not ongoing"
            self.open, self.doubtful, self.unnamed = listed, set(), 0
        else:
            self.open |= listed
            self.doubtful -= listed.keys()
            self.unnamed = max(0, min(self.unnamed, count - len(self.open) + len(self.doubtful)))

    def _most_held_back(self, at):
        """`OngoingCount` includes the faults that are held back."""
        if self._has_unknown_ends:
            self._has_unknown_ends, self._unknown_ends_at = False, at
        if at - self._unknown_ends_at < HELD_BACK:
            return inf
        return sum(at - each < HELD_BACK for key, each in self.ended_at.items() if key not in self.open)

    def _may_be_daily(self, data, at):
        """Whether this may be the daily message, which holds nothing back."""
        follows_by_a_day = any(0 <= at - time_of(each) - DAY < HOUR for each in self.payloads)
        may_have_doubled = any(each["Failures"] >= MIN_DOUBLED for each in data["Began"])
        has_lasting_notice = any(each["Kind"] != "Outage" for each in data["Notices"])
        return bool(data["Ongoing"]) or has_lasting_notice or follows_by_a_day or may_have_doubled

    def _begin(self, data, at):
        for entry in data["Began"]:
            key = entry["Key"]
            if key in self.open and key not in self.doubtful:
                yield f"{key} begins, but is open"
            self.returned.discard(key)
            if at - self.ended_at.get(key, -inf) < HOUR:
                self.returned.add(key)
                is_urgent = entry["Kind"] == "RunFailed" and self._may_return_at_once(entry, at)
                if entry["Job"] and not (
                    is_urgent or _may_end_fault_of(entry["Job"], data) or self._may_be_daily(data, at)
                ):
                    yield f"{key} begins {at - self.ended_at[key]} s after its end"
            self.open[key] = entry
            self.doubtful.discard(key)
        self.unnamed += data["BeganCount"] - len(data["Began"])


def _may_end_fault_of(job, data):
    """A message that ends one fault of a job holds back no other."""
    return data["EndedCount"] > len(data["Ended"]) or any(each["Job"] == job for each in data["Ended"])


def _malformed(payload):
    data = payload["data"]
    if payload["type"] != "service.faults":
        yield f"its type is {payload['type']}"
    for name in LISTS:
        most = min(data[f"{name}Count"], MAX_LISTED)
        least = most if name in ("Began", "Notices") else 0  # the other lists depend on earlier messages
        if not least <= len(data[name]) <= most:
            yield f"{name} lists {len(data[name])} of {data[name + 'Count']}"
    keys = Counter(each["Key"] for name in LISTS for each in data[name])
    yield from (f"{key} is listed {count} times" for key, count in keys.items() if count > 1)
    yield from (f"{each['Key']} has no text" for name in LISTS for each in data[name] if not each["Text"])
