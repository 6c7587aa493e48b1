"""Values that the samples of several formats share. Golden lines depend on them: add new ones, and change none."""

from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.definitions import (
    JOB_OUTCOMES,
    Definition,
    EnvironmentVariable,
    NotifyOutcome,
    Overrides,
    Parameter,
    ParameterType,
    ParameterValue,
    Resources,
    RestartPolicy,
    Subscription,
    Visibility,
)
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, Plan, ScheduleId

AT = 1_700_000_000_000
RUN = RunId(b"0123456789")
OTHER_RUN = RunId(b"9876543210")
SCHEDULE = ScheduleId(b"abcdefghij")

# The keys are not sorted: an encoder that sorts them writes other bytes.
RESOURCES = Resources(requests={"cpu": "400m"}, limits={"memory": "400Mi", "cpu": "1"})
ENVIRONMENT = (EnvironmentVariable(name="A", value="1"), EnvironmentVariable(name="B", value_from=b'{"fieldRef":{}}'))
OVERRIDES = Overrides(
    args=("42",),
    image="image:2",
    resources=RESOURCES,
    environments=ENVIRONMENT,
    depends_on=("db",),
    backoff_limit=3,
    ttl_seconds_after_finished=100,
    restart_policy=RestartPolicy.ON_FAILURE,
)
DEFINITION = Definition(
    image="image:1",
    images_whitelist=("image:*",),
    resources=RESOURCES,
    depends_on=("db", "web"),
    environments=ENVIRONMENT,
    backoff_limit=2,
    visibility=Visibility.PUBLIC,
    number_parallel_job=9,
    ttl_seconds_after_finished=36000,
    restart_policy=RestartPolicy.ON_FAILURE,
    args=("1",),
    command=("fibonacci",),
    pod_template=b"{}",
    max_queued_jobs=10,
    active_deadline_seconds=60,
    image_pull_deadline_seconds=120,
    allow_reference_overrides=True,
)
RESTRICTED = Definition(allowed_overrides=("Args", "Environments/A_*"))
POOLED = Definition(pool="db", number_parallel_per_key=1)
ORDERED = Definition(max_priority=5, max_delay_seconds=60)
WITHOUT_KEPT_OUTPUT = Definition(keep_failed_output_bytes=0)
WITH_RESULT = Definition(
    environments=(EnvironmentVariable("A", file="/a"),), keep_result=True, keep_succeeded_output_bytes=9
)
WITH_PARAMETERS = Definition(
    parameters=tuple(Parameter(kind.name, kind, True, "1", ("1",), 0, 9, "d") for kind in ParameterType)
)
PARAMETER_VALUES = Overrides(parameters=(ParameterValue("A", "1"),))
CHAINED = Definition(on_success=("aaa",), on_failure=("bbb",), allow_public_parents=True)
NOTIFYING = Definition(
    notify=(Subscription("ops", (NotifyOutcome.FAILED, NotifyOutcome.SUCCEEDED, NotifyOutcome.SCHEDULE_SKIPPED)),)
)
ALERTING = Definition(notify=(Subscription("ops", JOB_OUTCOMES[:6], 20),), expect_success_seconds=1)
CALLING_BACK = Definition(
    notify=(Subscription("app", (NotifyOutcome.FAILED, NotifyOutcome.CANCELLED)),),
    parameters=(Parameter("A", default="acme", shown=True),),
)
ACTORS = (
    Actor(ActorKind.INTERNAL, "10.0.0.7", "r-1", "web-0", "jobs/web", "ada", "token", "node-1", SCHEDULE, AT),
    *(Actor(kind) for kind in ActorKind if kind is not ActorKind.INTERNAL),
)
PLAN = Plan(
    expression="0 0 * * 1",
    time_zone="Europe/Paris",
    overrides=OVERRIDES,
    concurrency=ConcurrencyPolicy.REPLACE,
    starting_deadline_seconds=60,
)
DAILY = Plan(expression="@daily", time_zone="UTC")
EXCLUSIVE = Plan(expression="*/5 * * * *", time_zone="UTC", concurrency=ConcurrencyPolicy.FORBID)
