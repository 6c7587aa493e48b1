"""Small logs under changed configurations, with results that were worked out on paper. Times are in seconds."""

import json
from itertools import count

import msgspec
import pytest

from slimjobs.core.audit.archive.lines import decode_records, record_lines
from slimjobs.core.audit.what_if.comparison import compare_period
from slimjobs.core.audit.what_if.digests import accept_digests
from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.decide.decision import Limits
from slimjobs.core.decide.definitions import decide_configuration
from slimjobs.core.decide.schedules.management import run_id_for_instant
from slimjobs.core.machine.leader.follow_ups import DISK_FULL
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.node.configuration.task import proposal
from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events import schedules as schedule_events
from slimjobs.eventlog.events.cluster import Checkpoint, ClockReset, ClusterFounded, DependencyChanged, LevelRaised
from slimjobs.eventlog.events.definitions import EnvironmentVariable, Overrides, Source
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.events.queues import QueueLimitChanged, QueuePaused, QueueResumed
from slimjobs.eventlog.events.record import Record
from slimjobs.projections.fold import apply
from slimjobs.projections.snapshot import restore, snapshot_frames
from slimjobs.projections.state import State

START = 1_800_000_000_000  # a full hour
YEAR = 365 * 86_400
A, B, C = (letter * 10 for letter in (b"a", b"b", b"c"))
EVERY_MINUTE = {"Schedule": "* * * * *"}


def ms(seconds):
    return START + 1000 * seconds


def configure(schedules=None, **jobs):
    definitions = {name: {"Command": ["/bin/true"], **fields} for name, fields in jobs.items()}
    result = read_configuration(json.dumps({"Configurations": definitions, "Schedules": schedules or {}}))
    assert not result.problems
    return proposal(result.configuration)


def cap(slots, **fields):
    return configure(job={"NumberParallelJob": slots, **fields})


class Log:
    """A log that is written by hand, and checked by the fold."""

    def __init__(self, configuration):
        self.state, self.records, self._indices = State(), [], count(1)
        self.add(0, ClusterFounded("paper"), LevelRaised(EVENT_LEVEL), cause="founding")
        self.configure(0, configuration)

    def configure(self, at, configuration):
        self.add(at, *decide_configuration(self.state, configuration, TimetableCache(), ms(at)).events)

    def add(self, at, *events, cause="internal"):
        self.records.append((next(self._indices), Record(ms(at), cause, events)))
        apply(self.state, self.records[-1][0], b"", self.records[-1][1])
        if bound := [runs.RunBound(event.run, "uid") for event in events if type(event) is runs.RunAdmitted]:
            self.add(at, *bound, cause="orchestrator")

    def enqueued(self, run, **overrides):
        return runs.RunEnqueued(run, "job", self.state.current["job"], Overrides(**overrides))

    def fire(self, at, instant, *before):
        (schedule,) = self.state.schedules.by_id
        run = run_id_for_instant("paper", schedule, ms(instant))
        fired = schedule_events.ScheduleFired(schedule, ms(instant), run, ms(instant + 60))
        self.add(at, *before, self.enqueued(run), runs.RunAdmitted(run), fired, cause="schedule x")
        return run

    def skipped(self, first, last, reason):
        (schedule,) = self.state.schedules.by_id
        return schedule_events.ScheduleSkipped(
            schedule, ms(first), ms(last), (last - first) // 60 + 1, reason, ms(last + 60), "", "job"
        )

    def compare(self, configuration, since=0, until=2 * YEAR):
        state, earlier = State(), [each for each in self.records if each[1].at < ms(since)]
        for index, record in earlier:
            apply(state, index, b"", record)
        report = compare_period(state, self.records[len(earlier) :], configuration, Limits(), (ms(since), ms(until)))
        self.assumptions = "\n".join(report.assumptions)
        return {each.job: each for each in report.jobs}

    def simulated(self, configuration, **period):
        return self.compare(configuration, **period)["job"].simulated


def waits(figures):
    wait = figures.wait_milliseconds
    return wait.p50 / 1000, wait.p95 / 1000, wait.worst / 1000


@pytest.fixture
def serial():
    """With one slot, A, B and C arrive at 1, 2 and 3, and take 10, 20 and 30."""
    log = Log(cap(1))
    log.add(1, log.enqueued(A), runs.RunAdmitted(A))
    log.add(2, log.enqueued(B))
    log.add(3, log.enqueued(C))
    log.add(11, runs.RunSucceeded(A), runs.RunAdmitted(B))
    log.add(31, runs.RunFailed(B, "Failed"), runs.RunAdmitted(C))
    log.add(61, runs.RunSucceeded(C))
    log.add(200, Checkpoint())
    return log


def parallel(**overrides):
    """The same runs with three slots. C has these overrides."""
    log = Log(cap(3))
    log.add(1, log.enqueued(A), runs.RunAdmitted(A))
    log.add(2, log.enqueued(B), runs.RunAdmitted(B))
    log.add(3, log.enqueued(C, **overrides), runs.RunAdmitted(C))
    for at, run in ((11, A), (22, B), (33, C)):
        log.add(at, runs.RunSucceeded(run))
    log.add(200, Checkpoint())
    return log


@pytest.mark.parametrize(("slots", "expected"), [(1, (9, 28, 28)), (2, (0, 8, 8)), (3, (0, 0, 0))])
def test_higher_cap_shortens_waits(serial, slots, expected):
    job = serial.compare(cap(slots))["job"]
    assert (waits(job.recorded), job.recorded.peak_slots) == ((9, 28, 28), 1)
    assert (waits(job.simulated), job.simulated.peak_slots, job.estimated_runs) == (expected, slots, 0)


@pytest.mark.parametrize(("slots", "expected"), [(1, (9, 28, 28)), (2, (0, 8, 8)), (8, (0, 0, 0))])
def test_size_of_a_pool_changes_waits(slots, expected):
    assert waits(parallel().simulated(msgspec.structs.replace(cap(3), pools=(("all", slots),)))) == expected


@pytest.mark.parametrize(("slots", "seconds", "expected"), [(1, 60, (64, 128)), (2, 60, (0, 63)), (1, 5, (9, 18))])
def test_holds_count_from_the_recorded_starts(slots, seconds, expected):
    """Each run starts 5 s after its admission, and ends 5 s later."""
    log = Log(cap(3))
    for at, run in enumerate((A, B, C), 1):
        log.add(at, log.enqueued(run), runs.RunAdmitted(run))
    for at, run in enumerate((A, B, C), 6):
        log.add(at, runs.AttemptStarted(run, 1, 0))
    for at, run in enumerate((A, B, C), 11):
        log.add(at, runs.RunSucceeded(run))
    log.add(200, Checkpoint())
    limited = msgspec.structs.replace(cap(3), pools=(("all", slots),), min_hold_seconds=(("all", seconds),))
    median, _, worst = waits(log.simulated(limited))
    assert (median, worst) == expected


def test_lower_cap_lengthens_waits():
    assert waits(parallel().simulated(cap(1))) == (9, 28, 28)


def test_priority_overtakes():
    assert waits(parallel(priority=5).simulated(cap(1))) == (8, 39, 39)


def test_runs_queued_at_the_end_count_with_their_wait():
    figures = parallel().simulated(cap(1), until=25)
    assert (figures.admitted, figures.waiting, waits(figures)) == (2, 1, (9, 22, 22))


def test_period_begins_with_its_queue_and_slots(serial):
    job = serial.compare(cap(2), since=5)["job"]
    assert (job.recorded.admitted, waits(job.recorded)) == (2, (9, 28, 28))
    assert (job.simulated.admitted, waits(job.simulated), job.simulated.peak_slots) == (2, (3, 8, 8), 2)


def test_duration_is_read_beyond_the_period(serial):
    assert waits(serial.simulated(cap(2), until=12)) == (0, 8, 8)


def test_full_queue_refuses(serial):
    figures = serial.simulated(cap(1, MaxQueuedJobs=1))
    assert (figures.admitted, figures.refused) == (2, 1)
    assert "MaxQueuedJobs of its definition" in serial.assumptions


def test_removed_job_falls_back_to_default(serial):
    assert waits(serial.simulated(configure(default={"NumberParallelJob": 2}))) == (0, 8, 8)
    assert serial.simulated(configure()).refused == 3  # the built-in Default has nothing to run


def test_follow_ups_are_decided_anew(serial):
    jobs = serial.compare(configure(job={"OnSuccess": ["next"], "NumberParallelJob": 3}, next={}))
    # A and C succeed at 11 and 33. The first follow-up is assumed to take 60.
    assert (jobs["next"].recorded.admitted, jobs["next"].estimated_runs) == (0, 2)
    assert waits(jobs["next"].simulated) == (0, 38, 38)
    assert "2 runs of 'next' have no recorded duration" in serial.assumptions


@pytest.mark.parametrize(("detail", "admitted"), [(DISK_FULL, 0), ("its queue is full", 1)])
@pytest.mark.parametrize("end", [runs.RunSucceeded(A), runs.RunFailed(A, "Error")])
def test_follow_up_that_a_full_disk_dropped_is_dropped_again(end, detail, admitted):
    configuration = configure(job={"OnSuccess": ["next"], "OnFailure": ["next"]}, next={})
    log = Log(configuration)
    log.add(1, log.enqueued(A), runs.RunAdmitted(A))
    log.add(11, end, runs.FollowUpDropped(A, "next", detail))
    assert log.compare(configuration)["next"].simulated.admitted == admitted


def test_wait_counts_from_not_before():
    log = Log(cap(2))
    log.add(1, log.enqueued(A), runs.RunAdmitted(A))
    log.add(2, log.enqueued(B, not_before=ms(7)))
    log.add(7, runs.RunDue(B), runs.RunAdmitted(B), cause="time")
    log.add(11, runs.RunSucceeded(A))
    assert waits(log.simulated(cap(1))) == (0, 4, 4)


def test_pause_and_limit_hold_at_any_cap():
    log = Log(cap(2))
    log.add(0, QueuePaused("job"), QueueLimitChanged("job", 1))
    log.add(1, log.enqueued(A), log.enqueued(B))
    log.add(5, QueueResumed("job"), runs.RunAdmitted(A))
    log.add(15, runs.RunSucceeded(A), runs.RunAdmitted(B))
    figures = log.simulated(cap(9))
    assert (waits(figures), figures.peak_slots) == ((4, 14, 14), 1)


def test_readiness_is_as_recorded():
    log = Log(cap(1, DependsOn=["db"]))
    log.add(0, DependencyChanged("db", False), cause="surroundings")
    log.add(1, log.enqueued(A), log.enqueued(B))
    log.add(41, DependencyChanged("db", True), cause="surroundings")
    log.add(41, runs.RunAdmitted(A), cause="surroundings")
    log.add(51, runs.RunSucceeded(A), runs.RunAdmitted(B))
    assert waits(log.simulated(cap(2, DependsOn=["db"]))) == (40, 40, 40)
    assert waits(log.simulated(cap(2, DependsOn=["cache"]))) == (0, 0, 0)
    assert "'cache' is taken as ready" in log.assumptions


@pytest.mark.parametrize("until", [100, 400])
def test_dependency_is_ready_before_the_log_names_it(serial, until):
    serial.configure(300, cap(1, DependsOn=["db"]))
    serial.add(300, DependencyChanged("db", False), cause="surroundings")
    serial.add(310, serial.enqueued(b"d" * 10))
    figures = serial.simulated(cap(2, DependsOn=["db"]), until=until)
    assert (figures.admitted, figures.waiting, waits(figures)) == (3, until > 310, (0, 8, 8))
    assert "'db' is taken as ready" in serial.assumptions


def test_dependency_that_is_no_longer_watched_is_ready():
    log = Log(cap(1, DependsOn=["db"]))
    log.add(0, DependencyChanged("db", False), cause="surroundings")
    log.configure(1, cap(1))
    log.add(40, log.enqueued(A), runs.RunAdmitted(A))
    assert log.simulated(cap(1, DependsOn=["db"]), since=30).admitted == 1
    assert "'db' is taken as ready" in log.assumptions


def test_run_with_two_dependencies_keeps_its_place():
    log = Log(cap(1, DependsOn=["web"]))
    log.add(0, DependencyChanged("db", True), cause="surroundings")
    log.add(1, log.enqueued(A, depends_on=("db", "web")))
    log.add(2, log.enqueued(B))
    log.add(41, DependencyChanged("web", True), cause="surroundings")
    log.add(41, runs.RunAdmitted(A), cause="surroundings")
    log.add(51, runs.RunSucceeded(A), runs.RunAdmitted(B))
    assert waits(log.simulated(cap(1, DependsOn=["web"]))) == (40, 49, 49)


def test_new_leader_admits_once_it_has_observed_a_dependency():
    log = Log(cap(1))
    log.add(0, DependencyChanged("db", True), cause="surroundings")
    log.add(40, log.enqueued(A, depends_on=("db",)))
    log.add(43, runs.RunAdmitted(A), cause="surroundings")
    assert waits(log.simulated(cap(2))) == (3, 3, 3)


@pytest.mark.parametrize(
    ("stop", "end"),
    [(runs.RunDeleted(B), runs.RunGone(B)), (runs.RunStopping(B, runs.CANCELLED), runs.RunFailed(B, runs.CANCELLED))],
)
def test_stopped_run_holds_its_slot_until_gone(stop, end):
    log = Log(cap(3))
    log.add(
        1,
        log.enqueued(A),
        runs.RunAdmitted(A),
        log.enqueued(B),
        runs.RunAdmitted(B),
        log.enqueued(C),
        runs.RunAdmitted(C),
    )
    log.add(11, runs.RunSucceeded(A))
    log.add(20, stop)
    log.add(25, end)
    log.add(90, runs.RunSucceeded(C))
    assert waits(log.simulated(cap(1))) == (10, 24, 24)


def test_run_that_never_ran_takes_the_median():
    log = Log(cap(2))
    log.add(1, log.enqueued(A), runs.RunAdmitted(A))
    log.add(11, runs.RunSucceeded(A))
    log.configure(12, cap(1, DependsOn=["db"]))
    log.add(20, log.enqueued(B), log.enqueued(C))
    log.add(90, runs.RunFailed(B, runs.CANCELLED))
    job = log.compare(cap(1))["job"]
    assert (job.recorded.admitted, job.recorded.waiting) == (1, 1)
    assert (job.simulated.admitted, job.estimated_runs, waits(job.simulated)) == (3, 2, (0, 10, 10))
    assert "after 10 s, the job's median" in log.assumptions
    assert "configuration changed in this period" in log.assumptions


def test_run_cancelled_before_its_turn_never_starts():
    log = Log(cap(2))
    log.add(1, log.enqueued(A), runs.RunAdmitted(A), log.enqueued(B), runs.RunAdmitted(B))
    log.add(5, runs.RunStopping(B, runs.CANCELLED))
    log.add(6, runs.RunFailed(B, runs.CANCELLED))
    log.add(11, runs.RunSucceeded(A))
    figures = log.simulated(cap(1))
    assert (figures.admitted, figures.waiting) == (1, 0)


def scheduled(slots=2, **fields):
    return configure({"job": [EVERY_MINUTE | fields]}, job={"NumberParallelJob": slots})


def overlapping(log):
    """The instants 60, 120 and 180 fire, and their runs take 90, 70 and 5."""
    first, second = log.fire(60, 60), log.fire(120, 120)
    log.add(150, runs.RunSucceeded(first))
    third = log.fire(180, 180)
    log.add(185, runs.RunSucceeded(third))
    log.add(190, runs.RunSucceeded(second))
    return log


def test_changed_schedule_keeps_the_durations():
    log = overlapping(Log(scheduled()))
    job = log.compare(scheduled(ConcurrencyPolicy="Forbid"))["job"]
    assert (job.simulated.admitted, job.simulated.skipped, job.estimated_runs) == (2, {"Overlap": 1}, 0)
    replacing = log.simulated(scheduled(ConcurrencyPolicy="Replace", slots=1))
    assert (replacing.admitted, waits(replacing)) == (3, (0, 0, 0))
    assert log.simulated(cap(2)).admitted == 0


def test_replaced_run_is_reported_as_cut_short():
    log = Log(scheduled(ConcurrencyPolicy="Replace"))
    first = log.fire(60, 60)
    log.fire(120, 120, runs.RunDeleted(first))
    log.add(121, runs.RunGone(first))
    assert log.simulated(scheduled(ConcurrencyPolicy="Allow")).admitted == 2
    assert "1 run of 'job' was stopped in the record" in log.assumptions
    log.compare(scheduled(ConcurrencyPolicy="Replace"))
    assert "stopped in the record" not in log.assumptions


def test_schedule_from_the_api_stays():
    log = Log(cap(2))
    log.add(1, schedule_events.ScheduleAdded(A, "job", Source.API, schedule_events.Plan("* * * * *", "UTC"), ms(60)))
    figures = overlapping(log).simulated(cap(1))
    assert (figures.admitted, figures.waiting, waits(figures)) == (2, 1, (10, 30, 30))


def test_outage_also_hits_a_new_schedule():
    log = Log(scheduled())
    log.fire(200, 180, log.skipped(60, 120, schedule_events.SkipReason.NO_LEADER))
    jobs = log.compare(configure({"other": [{"Schedule": "1,2 * * * *"}]}, job={}, other={}))
    assert jobs["job"].recorded.skipped == {"NoLeader": 2}
    assert (jobs["other"].simulated.admitted, jobs["other"].simulated.skipped) == (1, {"NoLeader": 1})


def test_pause_applies_to_a_changed_schedule():
    log = Log(scheduled())
    (schedule,) = log.state.schedules.by_id
    log.add(10, schedule_events.SchedulePaused(schedule, "job"))
    log.add(
        130,
        log.skipped(60, 120, schedule_events.SkipReason.PAUSED),
        schedule_events.ScheduleResumed(schedule, ms(180), "job"),
    )
    log.fire(180, 180)
    figures = log.simulated(scheduled(ConcurrencyPolicy="Forbid"))
    assert (figures.admitted, figures.skipped) == (1, {"Paused": 2})


def test_clock_that_was_ahead_adds_no_instants():
    log = Log(cap(2))
    log.add(1, log.enqueued(A), runs.RunAdmitted(A), log.enqueued(B), runs.RunAdmitted(B))
    log.add(YEAR, runs.RunSucceeded(B))
    log.add(20, ClockReset(ms(YEAR), ms(20)))
    log.add(30, runs.RunSucceeded(A))
    log.add(31, log.enqueued(C), runs.RunAdmitted(C))
    log.add(130, runs.RunSucceeded(C))
    jobs = log.compare(configure({"other": [EVERY_MINUTE]}, job={}, other={"NumberParallelJob": 5}), until=1000)
    assert jobs["other"].simulated.admitted == 2
    assert waits(jobs["job"].simulated) == (18, 29, 29)  # B takes 19, from 30 on
    assert "clock was ahead" in log.assumptions


def test_log_may_begin_while_the_clock_is_ahead():
    log = Log(cap(1))
    log.add(YEAR, Checkpoint())
    state, start = restore(snapshot_frames(log.state)), len(log.records)
    log.add(20, ClockReset(ms(YEAR), ms(20)))
    log.add(31, log.enqueued(A), runs.RunAdmitted(A))
    report = compare_period(state, log.records[start:], cap(1), Limits(), (0, ms(2 * YEAR)))
    assert (report.from_ms, report.to_ms, report.jobs[0].simulated.admitted) == (ms(20), ms(31), 1)


@pytest.mark.parametrize("obstacle", ["pause", "later run"])
def test_run_passed_over_by_a_new_leader_waits_as_recorded(obstacle):
    log = Log(configuration := cap(1, DependsOn=["db"]))
    log.add(0, DependencyChanged("db", True), cause="surroundings")
    log.add(100, log.enqueued(A))  # the leader has not observed db yet
    if obstacle == "pause":
        log.add(100, QueuePaused("job", None, ""))
        log.add(160, QueueResumed("job"), runs.RunAdmitted(A))
    else:
        log.add(100, log.enqueued(B, depends_on=()), runs.RunAdmitted(B))
        log.add(160, runs.RunSucceeded(B), runs.RunAdmitted(A))
    log.add(170, runs.RunSucceeded(A))
    assert waits(log.simulated(configuration))[2] == 60
    assert waits(log.simulated(cap(2, DependsOn=["db"])))[2] == (60 if obstacle == "pause" else 0)


def simulated_from_archive(log, configuration, skipped_records=0):
    """The simulated figures of the only job, from the log as an archive with digests has it."""
    records = list(decode_records(line for each in log.records for line in record_lines(*each, b"digest key")))
    state = State()
    for index, record in records[:skipped_records]:
        apply(state, index, b"", record)
    prepared = accept_digests(state, records[skipped_records:], configuration)
    [job] = compare_period(state, *prepared, Limits(), (0, ms(YEAR))).jobs
    return job.simulated


@pytest.mark.parametrize("skipped_records", [0, 2])
@pytest.mark.parametrize(
    ("change", "peak"),
    [({}, 1), ({"Schedule": "1 * * * *"}, 1), ({"Args": ["other"]}, 1), ({"ConcurrencyKey": "other"}, 2)],
)
def test_declared_schedule_shares_its_key_with_archived_triggers(change, peak, skipped_records):
    job = {"NumberParallelJob": 2, "NumberParallelPerKey": 1}
    schedule = EVERY_MINUTE | {"ConcurrencyKey": "acme", "Environments": [{"Name": "A", "Value": "b"}]}
    log = Log(configure({"job": [schedule]}, job=job))
    log.add(50, log.enqueued(A, concurrency_key="acme"), runs.RunAdmitted(A))
    log.add(70, runs.RunSucceeded(A))
    simulated = simulated_from_archive(log, configure({"job": [schedule | change]}, job=job), skipped_records)
    assert (simulated.admitted, simulated.peak_slots) == (2, peak)


@pytest.mark.parametrize(("variable", "declared"), [("TRACEPARENT", False), ("OF_THE_SCHEDULE", True)])
def test_run_of_a_role_is_not_refused_for_variables_that_it_did_not_choose(variable, declared):
    log = Log(configuration := cap(1, AllowedOverrides=["ConcurrencyKey"]))
    variables = (EnvironmentVariable(variable, f"00-{'a' * 32}-{'b' * 16}-01"),)
    enqueued = log.enqueued(A, concurrency_key="acme", environments=variables)
    log.add(1, msgspec.structs.replace(enqueued, owner="ci", declared=declared), runs.RunAdmitted(A))
    assert simulated_from_archive(log, configuration).admitted == 1
