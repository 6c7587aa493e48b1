"""Reads the messages of a webhook with `Faults`, and compares them with the judge's verdicts and with `GET /attention`.

A message may lag behind its fault. So a difference that the inspector sees starts a story that looks again every few
minutes, and it is a violation only if it outlasts the promised delay.
"""

from collections import Counter
from math import inf

from tests.simulation.fault_receiver import LISTS, MAX_LISTED, FaultReceiver, described, time_of
from tests.simulation.months.facts import DAY, HOUR, MINUTE, text
from tests.simulation.months.judge import Fault, Judge, runs_of

DELAY = 18 * MINUTE
"""A simulation looks at least every 15 minutes. A fault must then last a minute, and wait a minute for its message."""

LOOK_AGAIN = 5 * MINUTE
PAUSES = ("QueuePaused", "PoolPaused")


class Recipient:
    """`violation(job, rule, detail)` reports a broken rule."""

    def __init__(self, world, violation):
        self.world, self._violation = world, violation
        self.receiver = FaultReceiver()
        self.counts = Counter()
        """How often each check had something to check."""
        self._jobs = {}
        """By each of their names, also after their removal."""
        self._followed = set()
        self._read_at = self._reminded_at = -inf
        self._reminder_due = inf
        self._may_lack_failures = set()

    # Each message ---------------------------------------------------------------------------------------------------

    def read(self):
        """Take the new messages. Call it before the facts change, since each is judged as of its own time."""
        world = self.world
        self._jobs |= {name: job for job in world.facts.jobs for name in job.names}
        if world.now > self._read_at:
            self._read_at = world.now
            for each in world.simulation.notifications[len(self.receiver.payloads) :]:
                self._receive(each.body)
            self._check_reminder(world.now)

    def _receive(self, payload):
        data, at = payload["data"], time_of(payload)
        self._check_reminder(at)
        for rule in self.receiver.receive(payload):
            self._violation(None, "wrong message", f"{rule}: {described(payload)}")
        for name in LISTS:
            self.counts.update((name, each["Kind"]) for each in data[name])
            for each in data[name]:
                self.world.diary.append((at, each["Job"], f"{name}: {each['Key']}, {each['Failures']} failures"))
        if any(MAX_LISTED == len(data[name]) < data[f"{name}Count"] for name in LISTS):
            self._may_lack_failures |= {name for job in self.world.facts.jobs for name in job.names}
        if data["Began"]:
            self._check_beginnings(data["Began"], at)
        for entry in (each for each in data["Ended"] if each["Kind"] == "WorkLate"):
            self._check_end_of_lateness(entry, at)
        if data["Ongoing"]:
            if at - self._reminded_at < DAY:
                self._violation(None, "early reminder", described(payload))
            self._reminded_at, self._reminder_due = at, inf
        elif not (data["BeganCount"] or data["EndedCount"]):
            self._violation(None, "empty message", described(payload))
        known = self.receiver.open.keys() - self.receiver.doubtful
        if known <= {each["Key"] for each in data["Began"]}:  # the day starts again once no earlier fault is left
            self._reminder_due = inf
        if known:
            self._reminder_due = min(self._reminder_due, at + DAY)

    def _check_beginnings(self, entries, at):
        facts, runs = self.world.facts, runs_of(self.world.simulation.attempts, until=at)
        for entry in entries:
            job = self._jobs.get(entry["Job"])
            if entry["Kind"] in PAUSES:
                pauses = job.pauses if job else [span for each in facts.jobs for span in each.pool_pauses]
                is_false = not any(at in each and at - each.start >= HOUR for each in pauses)
            else:
                is_false = job not in facts.jobs or Judge(facts, job, runs, at).verdict().fault is Fault.FORBIDDEN
            if is_false:
                self._violation(job, "false message", f"at {text(at)}: {entry}")

    def _check_end_of_lateness(self, entry, at):
        """Another fault of the job may hide late work in the list, but it does not end it."""
        facts, job = self.world.facts, self._jobs[entry["Job"]]
        if job not in facts.jobs or entry["Job"] != job.name:  # an item's lateness may end while its group is behind
            return
        is_hidden = any(each["Job"] == job.name for each in self.receiver.open.values())
        if is_hidden and Judge(facts, job, runs_of(self.world.simulation.attempts, until=at), at).is_behind:
            self._violation(job, "false end", f"at {text(at)}: {entry}")

    def _check_reminder(self, now):
        if self._reminder_due < now and self._is_overdue(self._reminder_due, now):
            self._violation(None, "no reminder", f"it was due at {text(self._reminder_due)}")

    def _is_overdue(self, due, now):
        """An outage that interrupts the delay starts it again."""
        for outage in self.world.facts.outages:
            if outage.start <= due + DELAY:
                due = max(due, outage.end)
        return now > due + DELAY

    # What is open ---------------------------------------------------------------------------------------------------

    def compare(self, job, verdict, entries):
        """`entries`: an administrator's list. `job` and `verdict` are None for the faults of the service."""
        self.read()
        if self.receiver.knows_all:
            self.counts["compared", verdict and verdict.fault] += 1
        if job not in self._followed and self._differences(job, verdict, entries):
            self._followed.add(job)
            self.world.start(self._follow(job))

    def _follow(self, job):
        world, since = self.world, {}
        while job is None or job in world.facts.jobs:
            verdict, entries = job and world.judge(job).verdict(), world.clients["admin"].attention()
            differences = self._differences(job, verdict, entries)
            since = {each: since.get(each, world.now) for each in differences}
            for difference, held_until in differences.items():
                if self._is_overdue(max(since[difference], held_until), world.now):
                    listed = [each for each in entries if not job or each.job in job.names]
                    detail = f"since {text(since[difference])}; {verdict and verdict.reason}; listed are {listed}"
                    self._violation(job, difference, detail)
                    return  # the job stays followed, so that no further story starts for it
            if not differences:
                self.counts["caught up"] += 1
                break
            yield LOOK_AGAIN
        self._followed.remove(job)

    def _differences(self, job, verdict, entries):
        """What the receiver has yet to learn, each with the time until which the service may hold it back."""
        receiver, names = self.receiver, job.names if job else {None}
        entries = [each for each in entries if each.job in names]
        listed = {(each.kind, each.job) for each in entries if each.is_fault}
        known = {key: each for key, each in receiver.open.items() if each["Job"] in names}
        found = {}
        if not receiver.unnamed:
            if verdict and verdict.fault is Fault.REQUIRED and not known and not self.world.judge(job).has_fresh_try:
                found["a required fault is not sent"] = min(
                    (self._held_until(job, *each) for each in listed), default=0
                )
            for kind, name in listed - {(each["Kind"], each["Job"]) for each in known.values()}:
                if kind != "RunFailed" or "Requeue" not in job.keys:  # the list also has tries that are not final
                    found[f"the listed {kind} of {name} is not sent"] = self._held_until(job, kind, name)
        for key, entry in known.items():
            if key in receiver.doubtful or self._may_be_hidden(job, entry["Kind"], entries):
                continue
            if verdict and verdict.fault is Fault.FORBIDDEN:
                found["a forbidden fault does not end"] = 0
            if (entry["Kind"], entry["Job"]) not in listed:
                found[f"the unlisted {entry['Kind']} of {entry['Job']} does not end"] = 0
        return found

    def _held_until(self, job, kind, name):
        """A pause is sent after an hour, and so is a job's fault that has ended."""
        times = [
            time_of(payload)
            for payload in self.receiver.payloads
            if payload["data"]["EndedCount"] > len(ended := payload["data"]["Ended"])
            or any((each["Kind"], each["Job"]) == (kind, name) for each in ended)
        ]
        if kind in PAUSES:
            jobs = [job] if job else self.world.facts.jobs
            times += [span.start for each in jobs for span in (*each.pauses, *each.pool_pauses)]
        return max(times, default=-inf) + HOUR

    def _may_be_hidden(self, job, kind, entries):
        """Whether late or skipped work may still be undone, although it is no fault in the list now."""
        if kind != "WorkLate":
            return kind == "ScheduleSkipped" and self.world.judge(job).owes_skipped_time
        pauses = [*job.pauses, *job.pool_pauses, *(span for each in job.schedules for span in each.pauses)]
        if any(self.world.now in each for each in pauses):
            return True
        resumed_at = max((each.end for each in (*pauses, *self.world.facts.outages)), default=-inf)
        return any(each.is_fault or (each.kind == "WorkLate" and each.at.timestamp() < resumed_at) for each in entries)

    # After the last story -------------------------------------------------------------------------------------------

    def finish(self):
        """All jobs are removed, so every fault must end, and every failure must have been counted."""
        world, receiver = self.world, self.receiver
        world.advance(HOUR + DELAY)
        self.read()
        if receiver.open or receiver.unnamed:
            self._violation(None, "faults never end", f"{sorted(receiver.open)} and {receiver.unnamed} more")
        runs = runs_of(world.simulation.attempts)
        for name, job in self._jobs.items():
            if name == job.name and job.members:  # a group has no attempts
                continue
            least, most = Judge(world.facts, job, runs, world.now).final_failures(name)
            least = 0 if name in self._may_lack_failures else least
            self.counts["exact failures"] += most if least == most else 0
            if not least <= receiver.failures[name] <= most:
                detail = f"{name} has had {least} to {most}, but the messages count {receiver.failures[name]}"
                self._violation(job, "wrong number of failures", detail)
