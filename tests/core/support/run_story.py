"""A log in which the sample run waits, runs and fails, and other runs get the fields that it cannot have.

    group -> first try -> sample -> last try -> follow-ups `mend` and `report`

The real decisions make the last try and the follow-ups. `write_story` stops at each of the `MOMENTS`.
"""

from types import SimpleNamespace

from msgspec.structs import replace

from slimjobs.core.decide.commands import RunRequest, Trigger
from slimjobs.core.decide.decision import Decision, Limits
from slimjobs.core.decide.runs import admission
from slimjobs.core.decide.runs.follow_ups import decide_follow_ups
from slimjobs.core.decide.runs.group_ends import next_group_step
from slimjobs.core.decide.runs.requeue import with_requeues
from slimjobs.core.decide.runs.trigger import decide_trigger
from slimjobs.eventlog.events import causes, runs
from slimjobs.eventlog.events.actors import Actor, ActorKind, sole_actor
from slimjobs.eventlog.events.cluster import DefinitionDeclared, LevelRaised
from slimjobs.eventlog.events.definitions import (
    Definition,
    Overrides,
    Parameter,
    ParameterValue,
    Requeue,
    Resources,
    Source,
)
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.events.record import Record, encode_record
from slimjobs.eventlog.raft.types import Index
from slimjobs.projections.fold import apply_events, begin_record, end_record
from tests.core.decide.support.log_builder import LogBuilder, WrittenRecord, run_of
from tests.core.support.sample_run import ENQUEUED, FIRST_TRY, GROUP, SAMPLE, START, TOKEN

MOMENTS = ("queued", "running", "ended", "expired")

STUCK, REPLACED, REPLACEMENT, UNDEFINED, OUTSIDE = map(run_of, range(4, 9))

PARAMETERS = (Parameter("REGION", shown=True), Parameter("TOKEN", shown=True), Parameter("SIZE", default="5"))
LISTED_FOR_A_DAY = Definition(image="other:1", ttl_seconds_after_finished=86_400)
DEFINITIONS = {
    "work": Definition(
        image="work:1",
        images_whitelist=("work:*",),
        resources=Resources({"cpu": "4"}, {"cpu": "4"}),
        number_parallel_job=3,
        parameters=PARAMETERS,
        requeue=Requeue(2, 10),
        replace_queued=True,
        start_deadline_seconds=3600,
        keep_result=True,
        on_failure=("mend", "report"),
    ),
    "batch": Definition(
        group_of=("work", "mend"), parameters=(Parameter("REGION"), *PARAMETERS[1:]), ttl_seconds_after_finished=86_400
    ),
    "mend": replace(LISTED_FOR_A_DAY, parameters=(*PARAMETERS[:2], Parameter("SIZE", shown=True))),
    "report": replace(LISTED_FOR_A_DAY, depends_on=("never",)),
    "default": LISTED_FOR_A_DAY,
}


# The group has all of the sample that a group may have. It has another `REGION` than its item, and hides that.
GROUP_VALUES = ParameterValue("REGION", "south"), ParameterValue("SIZE", "6"), TOKEN
GROUP_ENQUEUED = replace(
    ENQUEUED,
    run=GROUP,
    job="batch",
    definition=2,
    overrides=Overrides(parameters=GROUP_VALUES, priority=7, concurrency_key="all"),
    path="",
    retry_of=None,
    requeues=0,
    debounce_until=None,
    group=None,
    external=None,
)


class Story(LogBuilder):
    """A log with causes and actors. It has no checker, since that would refuse the sample's combination of fields."""

    def append(self, events, cause=causes.LEADER, actor=None):
        if not events:
            return ()
        begin_record(self.state, Index(self.state.index + 1), self.now)
        apply_events(self.state, events)
        record = Record(self.now, cause, (*events, *admission.admit(self.state, self.observed)), sole_actor(actor))
        self.log.append(WrittenRecord(self.state.index, encode_record(record), record))
        end_record(self.state, self.log[-1].payload)
        return record.events

    def request(self, run, job, overrides, cause=causes.INTERNAL, actor=None):
        self.append(decided(self.state, Trigger((RunRequest(run, job, overrides),), internal=True)), cause, actor)

    def fail(self, run):
        """Fail a run as a leader does. Returns the `RunEnqueued` of its next try or of its follow-ups."""
        failed = (runs.RunFailed(run, "BackoffLimitExceeded"),)
        events = with_requeues(self.state, failed, lambda decide: decide(self.limits), self.now)
        events += decide_follow_ups(
            self.state, events, lambda trigger, _: decide_trigger(self.state, trigger, self.limits, False, self.now)
        )
        return enqueued_in(self.append(events))


def decided(state, trigger):
    """The events of a trigger, which must be accepted."""
    decision = decide_trigger(state, trigger, Limits(), False, state.at)
    assert isinstance(decision, Decision), decision
    return decision.events


def enqueued_in(events):
    return [each for each in events if type(each) is runs.RunEnqueued]


def write_story(story, look):
    """Calls `look` with each of `MOMENTS`. Returns the `RunEnqueued` of the runs that the decisions have made."""
    assert story.now == START
    declared = (
        DefinitionDeclared(number, name, Source.CONFIGURATION, each)
        for number, (name, each) in enumerate(DEFINITIONS.items(), 1)
    )
    story.append((LevelRaised(EVENT_LEVEL), *declared))
    _queue_sample(story)
    look("queued")
    _start_sample(story)
    _add_other_runs(story)
    look("running")
    made = _end_sample(story)
    look("ended")
    story.wait(3600)
    look("expired")
    return made


def _queue_sample(story):
    first_try = replace(ENQUEUED, run=FIRST_TRY, overrides=Overrides(), retry_of=None, requeues=0)
    events = (GROUP_ENQUEUED, runs.GroupEnqueued(GROUP, 1), first_try)
    story.append(events, causes.INTERNAL, Actor(ActorKind.INTERNAL, user="deployer"))
    story.wait(2)
    story.append((runs.RunFailed(FIRST_TRY, "CreateRejected", requeued_as=SAMPLE), ENQUEUED))
    story.request(UNDEFINED, "undefined", Overrides(not_before=START + 86_400_000))
    story.wait(3)  # the sample is now due, and waits for its dependency


def _start_sample(story):
    story.wait(1)
    story.depend("db", ready=True)
    started = runs.AttemptStarted(SAMPLE, 1, story.now, "sha256:1")
    story.append((runs.RunBound(SAMPLE, "uid-1"), runs.PodChosen(SAMPLE, "pod-1", 1), started))


def _add_other_runs(story):
    keyed = Overrides(concurrency_key="customer-2")
    story.request(STUCK, "work", keyed, actor=Actor(ActorKind.INTERNAL, schedule=b"schedule-1"))
    story.append((runs.RunBound(STUCK, "uid-2"), runs.ImageNotPulled(STUCK, "no such image")))
    story.append((runs.RunStopping(STUCK, "DeadlineExceeded"),))
    story.request(OUTSIDE, "work", Overrides(depends_on=("never",)), causes.EXTERNAL, Actor(ActorKind.EXTERNAL))
    for run in (REPLACED, REPLACEMENT):
        story.wait(1)
        story.request(run, "work", replace(keyed, depends_on=("never",)))


def _end_sample(story):
    ended = runs.AttemptEnded(SAMPLE, 1, story.now, 3, "Error", "an empty secret", 1500, 4096)
    story.append((ended, runs.OutputKept(SAMPLE, "work", 1, b"output"), runs.ResultKept(SAMPLE, b"55", True)))
    [last_try] = story.fail(SAMPLE)
    story.wait(30)
    mend, report = story.fail(last_try.run)
    story.append(next_group_step(story.state, story.limits))
    story.append((runs.RunBound(mend.run, "uid-3"), runs.RunSucceeded(mend.run)))
    return SimpleNamespace(last_try=last_try, mend=mend, report=report)
