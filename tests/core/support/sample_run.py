"""A run in which every field differs from its default, and how users must see it.

All values are written by hand. No decision gives one run all these fields, but each copy must keep any combination.
"""

from slimjobs.eventlog.events.definitions import (
    EnvironmentVariable,
    Overrides,
    ParameterValue,
    Resources,
    RestartPolicy,
)
from slimjobs.eventlog.events.runs import DueTime, RunEnqueued, RunId

START = 1_700_000_000_000
"""The time at which the log begins."""

GROUP, FIRST_TRY, SAMPLE = (RunId(bytes(9) + bytes([number])) for number in (1, 2, 3))
GROUP_TEXT, FIRST_TRY_TEXT, SAMPLE_TEXT = "aaaaaaaaaaaaaaab", "aaaaaaaaaaaaaaac", "aaaaaaaaaaaaaaad"

REGION, TOKEN = ParameterValue("REGION", "north"), ParameterValue("TOKEN", "secret")

OVERRIDES = Overrides(
    args=("--all",),
    image="work:2",
    resources=Resources({"cpu": "1"}, {"cpu": "2"}),
    environments=(EnvironmentVariable("COLOUR", "red"),),
    depends_on=("db",),
    backoff_limit=3,
    ttl_seconds_after_finished=600,
    restart_policy=RestartPolicy.ON_FAILURE,
    priority=7,
    not_before=START + 5000,
    concurrency_key="customer-1",
    parameters=(REGION, TOKEN),
    showable=("REGION",),
    work=b"a-work-id",
    own_time=True,
    first_id="aaaaaaaaaaaaaaae",
    is_newest=True,
)

ENQUEUED = RunEnqueued(
    run=SAMPLE,
    job="work",
    definition=1,
    overrides=OVERRIDES,
    path="/a/path",
    retry_of=FIRST_TRY,
    scheduled_at=START - 60_000,
    declared=True,
    requeues=1,
    debounce_until=START + 50_000,
    owner="deployer",
    group=GROUP,
    scheduled_date="2023-11-14",
    external=True,
    due_time=DueTime(START - 60_000, "Europe/Paris", START + 840_000, START),
)

# `ENQUEUED` as users see it in `/events` and in the `LogEvents` of `GET /runs/ID`.
ENQUEUED_JSON = {
    "Id": SAMPLE_TEXT,
    "Job": "work",
    "Definition": 1,
    "Overrides": {
        "Args": ["--all"],
        "Image": "work:2",
        "Resources": {"Requests": {"cpu": "1"}, "Limits": {"cpu": "2"}},
        "Environments": [{"name": "COLOUR", "value": "red"}],
        "DependsOn": ["db"],
        "BackoffLimit": 3,
        "TtlSecondsAfterFinished": 600,
        "RestartPolicy": "OnFailure",
        "Priority": 7,
        "NotBefore": START + 5000,
        "ConcurrencyKey": "customer-1",
        "Parameters": {"REGION": "north", "TOKEN": "secret"},
        "Showable": ["REGION"],
        "Work": b"a-work-id".hex(),
        "OwnTime": True,
        "FirstId": "aaaaaaaaaaaaaaae",
        "IsNewest": True,
    },
    "Path": "/a/path",
    "RetryOf": FIRST_TRY_TEXT,
    "ScheduledAt": START - 60_000,
    "Declared": True,
    "Requeues": 1,
    "DebounceUntil": START + 50_000,
    "Owner": "deployer",
    "Group": GROUP_TEXT,
    "ScheduledDate": "2023-11-14",
    "External": True,
    "DueTime": {"At": START - 60_000, "Zone": "Europe/Paris", "Deadline": START + 840_000, "RequestedAt": START},
}

# For each field, the key and the value that both `GET /job/NAME/ID` and `GET /runs/ID` show.
SHOWN = {
    "run": ("Id", SAMPLE_TEXT),
    "job": ("Job", "work"),
    "definition": ("Definition.NumberParallelJob", 3),
    "path": ("Path", "/a/path"),
    "retry_of": ("RetryOf", FIRST_TRY_TEXT),
    "scheduled_at": ("ScheduledTimestamp", START - 60_000),
    "scheduled_date": ("ScheduledDate", ENQUEUED.scheduled_date),
    "requeues": ("Requeues", 1),
    "group": ("Group", GROUP_TEXT),
    "overrides.args": ("Definition.Args", ["--all"]),
    "overrides.image": ("Definition.Image", "work:2"),
    "overrides.resources": ("Definition.Resources", {"Requests": {"cpu": "1"}, "Limits": {"cpu": "2"}}),
    "overrides.environments": ("Definition.Environments", [{"name": "COLOUR", "value": "red"}]),
    "overrides.depends_on": ("Definition.DependsOn", ["db"]),
    "overrides.backoff_limit": ("Definition.BackoffLimit", 3),
    "overrides.ttl_seconds_after_finished": ("Definition.TtlSecondsAfterFinished", 600),
    "overrides.restart_policy": ("Definition.RestartPolicy", "OnFailure"),
    "overrides.priority": ("Priority", 7),
    "overrides.not_before": ("NotBeforeTimestamp", START + 5000),
    "overrides.concurrency_key": ("ConcurrencyKey", "customer-1"),
    "overrides.parameters": ("Parameters", {"REGION": "north", "TOKEN": "secret", "SIZE": "5"}),
}

# The fields that only the run's events show, with the reason.
NOT_SHOWN = {
    "declared": "it only decides whether `$(VAR)` expands",
    "due_time": "deadlines count from it",
    "debounce_until": "it only bounds the delay of a replacement",
    "owner": "it only decides who may use the run",
    "external": "it only decides who may use the run",
    "overrides.showable": "it only decides who sees the values in `Parameters`",
    "overrides.work": "it only tells the run's work from other work with equal input",
    "overrides.first_id": "only the job gets it, as a variable",
    "overrides.is_newest": "it only decides which failures the run's success outdates",
    "overrides.own_time": "it only decides which success does the run's work",
}
