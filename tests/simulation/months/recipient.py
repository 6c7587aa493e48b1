"""Reads the messages of a webhook with `Faults`, and compares them with the judge's verdicts and with `GET /attention`.

A message may lag behind its fault. So a difference that the inspector sees starts a story that looks again every few
minutes, and it is a violation only if it outlasts the promised delay.
"""

from collections import Counter, defaultdict
from math import inf

from tests.simulation.fault_receiver import MAX_LISTED, MIN_DOUBLED, FaultReceiver, described, time_of
from tests.simulation.months.facts import DAY, HOUR, MINUTE, next_time, text
from tests.simulation.months.judge import Judge
from tests.simulation.months.ledger import runs_of
from tests.simulation.months.outcomes import wrong_outcome
from tests.simulation.months.silences import due_stops, may_have_notice, silence
from tests.simulation.months.teams import EVERYTHING, TEAMS, entries_of
from tests.simulation.months.verdicts import MISSING_KINDS, SLACK, Fault

DELAY = 18 * MINUTE
"""A simulation looks at least every 15 minutes. A fault must then last a minute, and wait a minute for its message."""

EARLY_GAP = 30 * MINUTE
"""A daily message that comes early keeps this distance from the one before."""

LOOK_AGAIN = 10 * MINUTE
PAUSES = ("QueuePaused", "PoolPaused")
LISTS = ("Began", "Ended", "Ongoing", "Notices")


def is_waiting_useless(facts, job, attempts, at):
    """Whether the job lacks a scheduled time that no run in the hour after this time will do."""
    missing = Judge(facts, job, runs_of(attempts, until=at), at).missing
    schedules = filter(None, (missing.ledger.schedule_of(loss.piece) for loss in missing.unpaused))
    return any(job.catches_up or next_time(each.expression, at) > at + HOUR for each in schedules)


class Recipient:
    """`violation(job, rule, detail)` reports a broken rule."""

    def __init__(self, world, violation):
        self.world, self._violation = world, violation
        self.receiver = FaultReceiver(may_return_at_once=self._may_return_at_once)
        self.counts = Counter()
        """How often each check had something to check."""
        self._jobs = {}
        """By each of their names, also after their removal."""
        self._entries = defaultdict(list)
        """The entries of each job in the received messages, each with its time and its list."""
        self._cut_at = {name: [] for name in LISTS}
        """When each list was too long to name all its entries."""
        self._beginnings = {}
        """The judge of the time at which each open fault began, by its key."""
        self._followed = set()
        self._read_at = -inf

    def closed(self, job):
        return [entry for _, _, entry in self._entries[job] if entry.get("Outcome") == "Closed"]

    def most_messages_a_day(self):
        times = [time_of(each) for each in self.receiver.payloads]
        return max((sum(start <= each < start + DAY for each in times) for start in times), default=0)

    def check_messages_a_day(self, limit):
        if (most := self.most_messages_a_day()) > limit:
            messages = "\n  ".join(map(described, self.receiver.payloads))
            self._violation(None, "too many messages", f"{most} within 24 hours:\n  {messages}")

    # Each message ---------------------------------------------------------------------------------------------------

    def read(self):
        """Take the new messages. Call it before the facts change, since each is judged as of its own time."""
        world = self.world
        self._jobs |= {name: job for job in world.facts.jobs for name in job.names}
        if world.now > self._read_at:
            self._read_at = world.now
            messages = [each for each in world.simulation.notifications if each.webhook == EVERYTHING]
            if new := messages[len(self.receiver.payloads) :]:
                attempts = world.simulation.attempts
                for each in new:
                    self._receive(each.body, runs_of(attempts, until=time_of(each.body)))

    def _receive(self, payload, runs):
        data, at = payload["data"], time_of(payload)
        for rule in self.receiver.receive(payload):
            self._violation(None, "wrong message", f"{rule}: {described(payload)}")
        if not any(data[name] for name in LISTS):
            self._violation(None, "empty message", described(payload))
        elif any(self._has_doubled(each, runs, at) for each in data["Ongoing"]):
            self.counts["doubled"] += 1
        elif any(self._has_first_failure(each, runs, at) for each in data["Ongoing"]):
            self.counts["after a quiet day"] += 1
        elif self._only_repeats(data, at) and not self._is_daily_of_a_team(at):
            self._violation(None, "early reminder", described(payload))
        checks = {"Began": self._check_beginning, "Ended": self._check_end, "Notices": self._check_notice}
        for name in LISTS:
            for entry in data[name]:
                job, label = self._job_of(entry), entry.get("Outcome", name)
                self.counts[label, entry["Kind"]] += 1
                self.world.diary.append(
                    (at, job and job.name, f"{label}: {entry['Key']}, {entry['Failures']} failures")
                )
                if entry["Kind"] == "Outage":
                    self._check_outage(entry, at)
                elif job is None:
                    self._violation(None, "false message", f"at {text(at)}: {entry}")
                elif name in checks:
                    for rule, detail in checks[name](entry, Judge(self.world.facts, job, runs, at)):
                        self._violation(job, rule, f"at {text(at)}: {detail}: {entry}")
                self._entries[job].append((at, name, entry))
            if MAX_LISTED == len(data[name]) < data[f"{name}Count"]:
                self._cut_at[name].append(at)

    def _may_return_at_once(self, entry, at):
        return is_waiting_useless(self.world.facts, self._job_of(entry), self.world.simulation.attempts, at)

    def _job_of(self, entry):
        """A paused pool has one job, whose name it bears."""
        return self._jobs.get(entry["Key"].partition("/")[2] if entry["Kind"] == "PoolPaused" else entry["Job"])

    def _only_repeats(self, data, at):
        """Whether a message says nothing that the last one with repetitions did not say less than a day before."""
        if data["Began"] or data["Ended"] or data["NoticesCount"] > MAX_LISTED:
            return False
        recent = [each["data"] for each in self.receiver.payloads[:-1] if at - time_of(each) < DAY - SLACK]
        last_daily = next((each for each in reversed(recent) if each["Ongoing"]), None)
        if last_daily and not {each["Key"] for each in data["Notices"]} <= _repeated_keys(last_daily):
            return False  # a notice that has returned is new
        return any(_repeated_keys(data) <= _repeated_keys(each) for each in recent)

    def _is_daily_of_a_team(self, at):
        """All webhooks get the regular daily message together, also those that have had an early one."""
        for team in TEAMS:
            entries = entries_of(self.world.simulation.notifications, team)
            times = {each.at for each in entries if each.list == "Ongoing" and at - DAY + SLACK < each.at <= at}
            if times == {at}:
                return True
        return False

    def _has_doubled(self, entry, runs, at):
        """Whether failures have doubled since the last entry with this key, and the attempts bear that out."""
        job, facts = self._job_of(entry), self.world.facts
        if job is None or entry["Kind"] not in MISSING_KINDS:
            return False
        earlier = ((at, each) for at, _, each in reversed(self._entries[job]) if each["Key"] == entry["Key"])
        last_at, last = next(earlier, (job.since, {}))
        if job.triggers and entry["Failures"] >= max(2 * last.get("Failures", 0), MIN_DOUBLED):
            return True
        before = Judge(facts, job, runs_of(self.world.simulation.attempts, until=last_at), last_at).missing
        return Judge(facts, job, runs, at).missing.extent().upper >= max(2 * before.extent().lower, 1)

    def _has_first_failure(self, entry, runs, at):
        """Whether an entry may bring the first new failure after a quiet day."""
        job, facts = self._job_of(entry), self.world.facts
        if job is None or entry["Kind"] not in MISSING_KINDS:
            return False
        first = Judge(facts, job, runs, at).missing.first_failures()
        return any(at <= facts.after_outages(loss.at, EARLY_GAP + DELAY) for loss in first)

    def _last_end(self, job, key=None):
        """The last time at which a message has ended, or may have ended, this fault or any fault of the job."""
        ends = (at for at, name, each in self._entries[job] if name == "Ended" and key in (None, each["Key"]))
        return max([*ends, *self._cut_at["Ended"]], default=-inf)

    def _check_beginning(self, entry, judge):
        job, at = judge.job, judge.now
        if entry["Kind"] in PAUSES:
            pauses = (each for each in (*job.pauses, *job.pool_pauses) if not each.is_planned)
            if not any(at in each and at - each.start >= HOUR for each in pauses):
                yield "false message", "no pause without an end has lasted an hour"
            return
        self._beginnings[entry["Key"]] = judge
        verdict = judge.verdict_on_work()
        if entry["Kind"] in MISSING_KINDS:
            yield from self._check_missing_work(entry, judge)
        elif verdict.fault is Fault.FORBIDDEN or job.removed_at < at:
            yield "false message", verdict.reason

    def _check_missing_work(self, entry, judge):
        """A failure is sent even if its work has been done meanwhile."""
        missing = judge.missing
        since = self._last_end(judge.job, entry["Key"])
        if any(loss.cause != "Skipped" and loss.at > since - SLACK for loss in missing.losses):
            return
        if not missing.unpaused:
            yield "false message", "nothing is missing"
        elif all(loss.cause == "Skipped" and judge.now < loss.piece.time + DAY for loss in missing.unpaused):
            is_under_way = all(missing.states(losses) == {"UnderWay"} for losses in missing.items.values())
            if is_under_way or judge.job.catches_up:
                yield "false message", "the skipped times are under way"

    def _check_end(self, entry, judge):
        job, at_beginning = judge.job, self._beginnings.pop(entry["Key"], None)
        if entry["Kind"] in PAUSES:
            if entry["Outcome"] != "Resolved" or any(judge.now in each for each in (*job.pauses, *job.pool_pauses)):
                yield "wrong outcome", "a pause is resolved when it is gone"
            return
        if problem := wrong_outcome(entry, judge, at_beginning, self._last_end(job, entry["Key"])):
            yield "wrong outcome", problem
        is_last = not (self._open(job) or self.receiver.unnamed) and judge.now < job.removed_at
        if at_beginning and is_last and judge.needs_alert:
            yield "false end", judge.verdict_on_work().reason

    def _check_outage(self, entry, at):
        facts = self.world.facts
        if not any(each.end <= at <= facts.after_outages(each.end, DELAY) for each in facts.outages):
            self._violation(None, "false notice", f"no outage has just ended: {entry}")

    def _check_notice(self, entry, judge):
        if not may_have_notice(judge, entry["Kind"]):
            yield "false notice", "it is not a day old, or it was dismissed"

    # What is open ---------------------------------------------------------------------------------------------------

    def _open(self, job):
        return {key: each for key, each in self.receiver.open.items() if self._job_of(each) is job}

    def compare(self, judge, entries):
        """`entries`: an administrator's list."""
        self.read()
        job = judge.job
        if self.receiver.knows_all:
            self.counts["compared", judge.verdict().fault] += 1
        named_at = [at for at, _, _ in self._entries[job]]
        perhaps_named_at = sorted([*named_at, *(at for times in self._cut_at.values() for at in times)])
        for stop in due_stops(judge):
            self.counts["named", stop.cause] += not silence(judge, stop, named_at)
            if problem := silence(judge, stop, perhaps_named_at):
                self._violation(job, "stopped work is not named", problem)
        if job not in self._followed and self._differences(judge, entries):
            self._followed.add(job)
            self.world.start(self._follow(job))

    def _follow(self, job):
        world, since = self.world, {}
        while job in world.facts.jobs:
            judge, entries = world.judge(job), world.clients["admin"].attention()
            differences = self._differences(judge, entries)
            since = {each: since.get(each, world.now) for each in differences}
            for difference, hold in differences.items():
                if world.now > world.facts.after_outages(since[difference], hold + DELAY):
                    listed = [each for each in entries if each.job in job.names]
                    detail = f"since {text(since[difference])}; {judge.verdict().reason}; listed are {listed}"
                    self._violation(job, difference, detail)
                    return  # the job stays followed, so that no further story starts for it
            if not differences:
                self.counts["caught up"] += 1
                break
            yield LOOK_AGAIN
        self._followed.remove(job)

    def _differences(self, judge, entries):
        """What the receiver has yet to learn, each with how long the service may hold it back."""
        job, receiver, found = judge.job, self.receiver, {}
        known = self._open(job)
        listed = {each.kind for each in entries if each.is_fault and each.job in job.names} - {*PAUSES}
        pauses = [each for each in (*job.pauses, *job.pool_pauses) if judge.now in each]
        if not (known or receiver.unnamed):
            hold = HOUR if judge.now - self._last_end(job) < DAY + HOUR + DELAY else 0
            if hold and "RunFailed" in listed and job.schedules and (judge.running or judge.has_queue):
                hold = 2 * HOUR
            if judge.needs_alert:
                found["a required fault is not sent"] = hold
            if listed - (set(MISSING_KINDS) if all(map(judge.missing.may_be_quiet, judge.missing.unpaused)) else set()):
                found["a listed fault is not sent"] = hold
            if not all(each.is_planned for each in pauses):
                found["a pause is not sent"] = HOUR
        has_work = judge.running or judge.has_queue or any(map(judge.owed, job.schedules))
        if known.keys() - receiver.doubtful and not (listed or pauses or has_work):
            if known == receiver.open and not receiver.unnamed and not any(each.is_fault for each in entries):
                found["the last fault does not end"] = 0
            found["a fault does not end"] = HOUR
        return found

    # After the last story -------------------------------------------------------------------------------------------

    def finish(self):
        """All jobs are removed, so every fault must end, and every failure must have been counted."""
        world, receiver = self.world, self.receiver
        world.advance(DAY + DELAY)
        self.read()
        if receiver.open or receiver.unnamed:
            self._violation(None, "faults never end", f"{sorted(receiver.open)} and {receiver.unnamed} more")
        runs = runs_of(world.simulation.attempts)
        for job in dict.fromkeys(self._jobs.values()):
            for rule, detail in self._check_failures(Judge(world.facts, job, runs, world.now)):
                self._violation(job, rule, detail)

    def _check_failures(self, judge):
        job, facts, entries = judge.job, judge.facts, self._entries[judge.job]
        cut_at = [at for each in ("Began", "Ended", "Ongoing") for at in self._cut_at[each] if at > job.since]
        most = sum(map(len, judge.final_failures))
        if (total := sum(self.receiver.failures[name] for name in job.names)) > most:
            yield "too many failures", f"it has had {most}, but the messages count {total}"
        failures = [loss for loss in judge.missing.losses if loss.cause == "Failed" and loss.is_sure]
        for number, loss in enumerate(failures, 1):
            due = facts.after_outages(loss.at + DAY, DELAY)
            if any(at <= due for at in cut_at):
                break
            self.counts["counted failures"] += 1
            if sum(each["Failures"] for at, _, each in entries if at <= due) < number:
                yield "a failure is not counted", f"failure {number}, {loss}, was due at {text(due)}"
        for loss in judge.missing.first_failures():
            follows_daily = any(name == "Ongoing" and 0 < loss.at - at < EARLY_GAP for at, name, _ in entries)
            due = facts.after_outages(loss.at, DELAY + EARLY_GAP * follows_daily)
            ends = [*cut_at, *(at for at, name, _ in entries if name == "Ended")]
            may_be_held_back = any(loss.at - DAY - DELAY < at < loss.at for at in ends)
            if loss.is_sure and not may_be_held_back and not any(loss.at <= at <= due for at in cut_at):
                self.counts["first failures"] += 1
                if not any(loss.at - 1 <= at <= due and each["Kind"] == "RunFailed" for at, _, each in entries):
                    yield "a first failure is not sent", f"{loss} was due at {text(due)}"


def _repeated_keys(data):
    return {each["Key"] for each in (*data["Ongoing"], *data["Notices"])}
