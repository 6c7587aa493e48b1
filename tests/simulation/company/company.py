"""A small company's jobs on a simulated service. It writes their attempts and the due times into the ledger.

Each run names its work in the parameters `FOR` and `VERSION`, and by its scheduled date.
"""

from datetime import UTC, datetime, time, timedelta
from itertools import count
from zoneinfo import ZoneInfo

from slimjobs.client import Client
from slimjobs.testing import AttemptOutcome, Simulation
from tests.simulation.company.ledger import Ledger, Work

MINUTE, HOUR, DAY = timedelta(minutes=1), timedelta(hours=1), timedelta(days=1)
START = datetime(2030, 3, 25, 0, 0, 30, tzinfo=UTC)  # nobody acts in the second in which a schedule is due

PARAMETERS = {"Parameters": {"FOR": {"Shown": True}, "VERSION": {"Shown": True}}}
CATCH_UP = {"CatchUpSeconds": 90 * 86_400}
PROGRAMS = {
    "pay": {"OnSuccess": ["receipt"], "OnFailure": ["warn"]},
    "receipt": {"OnSuccess": ["file"], "Requeue": {"Times": 1, "DelaySeconds": 600}},
    "resize": {"Requeue": {"Times": 1, "DelaySeconds": 60}},
    "report": {"OnSuccess": ["mail"], **CATCH_UP},
    "export": CATCH_UP,
    "stock": CATCH_UP,
    "deploy": {"AnySuccessCounts": True},
    "render": {"ReplaceQueued": True},
    **{name: {} for name in ("warn", "file", "publish", "mail", "prices", "dump")},
}
GROUPS = {"album": {"GroupOf": ["resize"], "OnSuccess": ["publish"]}, "night": {"GroupOf": ["stock", "prices"]}}
JOBS = (*PROGRAMS, *GROUPS)
CUSTOMERS = ("acme", "globex")
HOURS = {("export", ""): 5, ("dump", ""): 2, ("night", ""): 3, **{("report", name): 6 for name in CUSTOMERS}}


def work_of(job, parameters, day):
    """A dump does the earlier ones, but not the days before `START`, which people request by name."""
    if job == "dump" and day >= START.date():
        return Work(job, version=day.toordinal())
    return Work(job, parameters.get("FOR") or "", day, int(parameters.get("VERSION") or 0))


def parts_of(work):
    """The work of a group's items. Any other work is its only part."""
    if work.job == "album":
        return [Work("resize", f"{work.subject}/{number}") for number in range(3)]
    return [work._replace(job=job) for job in GROUPS["night"]["GroupOf"]] if work.job == "night" else [work]


class Company:
    def __init__(self, seed, random, retention, open_service=Simulation):
        self.random, self.ledger = random, Ledger()
        self.failure_rate, self.takes = 0.0, 1
        self.hours = dict(HOURS)
        self.zones = dict.fromkeys(HOURS, "UTC")
        self.absent, self.paused = (), set()
        self._refusing = ()
        self.failures = []  # the work and the id of each failed run
        self.to_look_up = set()  # only the company can know whether this work is done
        self.numbers = count(1)
        self._without_group = set()  # items that have failed in a retry of their own, after their group was given up
        self._works = {}  # by the id of a run
        self._due_until = dict.fromkeys(HOURS, START)
        self._read_attempts, self._read_messages = set(), 0
        settings = {"SlimData__RetentionDays": retention.days}
        tokens = {"operator": "operate"}
        self.service = open_service(self._configuration(), start=START, seed=seed, settings=settings, tokens=tokens)
        for name in PROGRAMS:
            self.service.job(name, behaviour=self._behave)
        for name in CUSTOMERS:
            self._subscribe(name, self.hours["report", name], "UTC")

    @property
    def admin(self):
        return self.service.client

    @property
    def operator(self):
        return Client(self.service.url, token=self.service.tokens["operator"])

    def _subscribe(self, name, hour, zone):
        self.admin.set_schedule("report", name, f"0 {hour} * * *", time_zone=zone, parameters={"FOR": name})

    def time_of(self, schedule, day):
        """`schedule` is a job with an alias, which is empty for a declared one."""
        return datetime.combine(day, time(self.hours[schedule]), ZoneInfo(self.zones[schedule]))

    def move(self, schedule, hour, zone):
        """A day that was still to come is wanted at once if its new time has passed."""
        now = self.service.now
        days = [now.date() + number * DAY for number in range(-2, 3)]
        to_come = [day for day in days if self.time_of(schedule, day) > now]
        if schedule[1]:
            self._subscribe(schedule[1], hour, zone)  # first, since the service may refuse it
        self.hours[schedule], self.zones[schedule] = hour, zone
        if not schedule[1]:
            self.deploy(self.absent, self._refusing)
        for day in to_come:
            if self.time_of(schedule, day) <= now:
                self._ask_for_day(schedule, day)

    def _behave(self, _):
        return AttemptOutcome(takes=self.takes, exit_code=int(self.random.random() < self.failure_rate))

    def _configuration(self, refusing=()):
        once = {"BackoffLimit": 0}
        jobs = {name: {"Command": [name]} | ({} if "Requeue" in own else once) | own for name, own in PROGRAMS.items()}
        jobs = {name: PARAMETERS | keys for name, keys in (jobs | GROUPS).items() if name not in self.absent}
        for name in refusing:
            jobs[name]["Parameters"] = {"FOR": {"Shown": True, "Enum": ["nobody"]}}
        declared = {job: hour for (job, alias), hour in self.hours.items() if not alias and job in jobs}
        plans = {
            job: {"Schedule": f"0 {hour} * * *", "TimeZone": self.zones[job, ""]} for job, hour in declared.items()
        }
        return {
            "Configurations": jobs,
            "Schedules": {job: [plan] for job, plan in plans.items()},
            "Webhooks": {"alerts": {"UrlVariable": "ALERTS", "Faults": True}},
        }

    def deploy(self, without=(), refusing=()):
        self.absent, self._refusing = without, refusing
        self.service.reload(self._configuration(refusing))

    def new_name(self, kind):
        return f"{kind}-{next(self.numbers)}"

    def somebody(self):
        return self.random.choice((self.admin, self.operator))

    def unfinished(self):
        runs = self.admin.runs(status=("Queued", "Pending", "Running"), on_gap=lambda *_: None)
        found = [(work_of(run.job, run.parameters, run.scheduled_date), run) for run in runs]
        self._works.update((run.id, work) for work, run in found)
        return found

    def work_of_item(self, item):
        """An item of `missing` names a run, or else a time. It may not show its input."""
        known = self._works.get(item.run_id) or self._works.get(item.parent_id)
        return known._replace(job=item.job) if known else work_of(item.job, {"FOR": item.alias}, item.scheduled_date)

    def faults(self):
        return [each.text for each in self.admin.attention() if each.is_fault]

    def judge(self):
        """Call it after each action, so that the ledger gets decisions and attempts in their order."""
        self._ask_for_due_times()
        attempts = [each for each in self.service.attempts if each.finished_at and each not in self._read_attempts]
        messages = self.service.notifications[self._read_messages :]
        self._read_attempts.update(attempts)
        self._read_messages += len(messages)
        entries = [(each.finished_at, self._read_attempt, each) for each in attempts]
        entries += [(each.at, self._read_message, each.body["data"]) for each in messages]
        for _, read, entry in sorted(entries, key=lambda entry: entry[0]):
            read(entry)
        if not self.unfinished():
            self.ledger.judge_rest(self.faults(), self._alerted_job)

    def _alerted_job(self, work):
        is_item = (work.day or "/" in work.subject) and work not in self._without_group
        return next((name for name, keys in GROUPS.items() if is_item and work.job in keys["GroupOf"]), work.job)

    def _ask_for_due_times(self):
        """The times that fall due while a declared schedule is absent are wanted once it returns."""
        now = self.service.now
        for job, alias in self.hours:
            if job in self.absent and not alias:
                continue
            since, self._due_until[job, alias] = self._due_until[job, alias], now
            for day in (since.date() + number * DAY for number in range(-1, (now - since).days + 3)):
                if since < self.time_of((job, alias), day) <= now:
                    self._ask_for_day((job, alias), day)

    def _ask_for_day(self, schedule, day):
        """After a move, a day's time can come again. A schedule never goes back to that day or an earlier one."""
        job, alias = schedule
        works = parts_of(work_of(job, {"FOR": alias}, day))
        has_come = any(each[:2] == works[0][:2] and each.day and each.day >= day for each in self.ledger.asked)
        if schedule not in self.paused and not has_come:
            for work in works:
                self.ledger.ask(work, is_owed=job != "dump")

    def _read_attempt(self, attempt):
        run = self.admin.get(attempt.run_id) if attempt.scheduled_at or attempt.exit_code != 0 else None
        work = work_of(attempt.job, attempt.parameters, run and run.scheduled_date)
        self._works[attempt.run_id] = work
        if attempt.exit_code == 0:
            if "VERSION" in attempt.parameters:
                self.ledger.judge_order(work)
            self.ledger.succeed(work)
            self._follow_success(work)
        elif run.reason != "Cancelled":
            self.failures.append((work, run.id))
            if not run.requeued_as:
                if run.group:
                    self._without_group.discard(work)
                elif work in self.ledger.given_up:
                    self._without_group.add(work)
                self.ledger.fail(work)
                for job in PROGRAMS[work.job].get("OnFailure", ()):
                    self.ledger.ask(work._replace(job=job))

    def _follow_success(self, work):
        for job in PROGRAMS[work.job].get("OnSuccess", ()):
            self.ledger.ask(work._replace(job=job))
        if work.job in ("pay", "warn"):  # one warning does for all failures so far, and a payment needs none
            self.ledger.outdate(work._replace(job="warn"))
        album, is_item, _ = work.subject.partition("/")
        if is_item and all(map(self.ledger.is_done, parts_of(Work("album", album)))):
            self.ledger.asked[Work("publish", album)] = 1

    def _read_message(self, message):
        for fault in message["Ended"]:
            if fault["Key"].startswith("RunFailed/"):
                self.ledger.judge_end_of_alert(fault["Job"], fault["Outcome"])
        for fault in message["Began"]:
            if fault["Key"].startswith("RunFailed/"):
                self.ledger.alerts[fault["Job"]] = {}
