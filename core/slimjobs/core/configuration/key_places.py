"""Says where a known key belongs, for the error about that key in another place.

Other schedulers have a catch-up beside the cron expression, so people write `CatchUpSeconds` into a schedule. "Unknown
key" alone would make them doubt the manual. The readers of these objects import this module, so it cannot ask them for
their keys. A test compares the table with the schema.
"""

from __future__ import annotations

from typing import Final

TOP_LEVEL: Final = "the top level of the configuration"
_JOB: Final = "a job in 'Configurations'"
_TRIGGER: Final = "a trigger"
_SCHEDULE: Final = "a schedule"
CONTAINER: Final = "a job's 'Container'"

_OVERRIDABLE: Final = (
    "Args Image Resources Environments DependsOn BackoffLimit TtlSecondsAfterFinished RestartPolicy Parameters"
)
_OF_RUNS: Final = f"{_OVERRIDABLE} Priority NotBefore ConcurrencyKey"

KEYS_BY_PLACE: Final = {
    TOP_LEVEL: "Configurations Schedules Dependencies Webhooks Pools",
    _JOB: f"""{_OVERRIDABLE}
        ImagesWhitelist Command Visibility NumberParallelJob MaxQueuedJobs ActiveDeadlineSeconds
        ImagePullDeadlineSeconds AllowReferenceOverrides PodTemplate AllowedOverrides KeepFailedOutputBytes
        KeepSucceededOutputBytes StoreOutputDays KeepResult OnSuccess OnFailure AllowPublicParents Notify
        StartDeadlineSeconds StopSidecars MaxPriority MaxDelaySeconds JobMetadata PodFailurePolicy Pool
        NumberParallelPerKey Requeue ReplaceQueued ExpectSuccessSeconds CatchUpSeconds WorkingDirectory Container
        GroupOf Description Hook FinishesOnStop AnySuccessCounts DoneBy""",
    _TRIGGER: _OF_RUNS,
    _SCHEDULE: f"{_OF_RUNS} Schedule TimeZone ConcurrencyPolicy StartingDeadlineSeconds NotAfter Alias",
    "an entry of 'Webhooks'": "Url UrlFile UrlVariable Secret SecretFile SecretVariable Format Faults OutputLines Job",
    "an entry of 'Pools'": "Slots MinHoldSeconds",
    "an entry of 'Dependencies'": "Command ReadyPort ReplicasAtStart TimeoutSecondBeforeSetReplicasMin",
    "a job's 'Resources'": "Requests Limits",
    "a job's 'Requeue'": "Times DelaySeconds ExceptExitCodes",
    CONTAINER: "Mounts User Network",
    "a job's 'Hook'": "Signature SecretFile SecretVariable When Parameters",
    "an entry of a job's 'Notify'": "Webhook On OutputLines",
}

_ADVICE_BY_KEYS: Final = {
    "user runas runasuser username group uid": (
        "a process runs as the service's user; if that is root, begin the Command with "
        "[/usr/sbin/runuser, -u, USER, --], otherwise put sudo before that; "
        "with an Image, use 'User' in the job's 'Container'"
    ),
    "enabled enable disabled disable active suspend suspended pause paused": (
        "switch work off with `slimjobs schedule pause` or `slimjobs queue pause`, not in the configuration"
    ),
    "tags tag labels annotations meta metadata owner category comment notes": (
        "describe a job in its 'Description'; for Kubernetes, set labels in its 'JobMetadata'"
    ),
    "after before needs requires upstream downstream": "to run one job after another, give the first one 'OnSuccess'",
    "shell script run exec entrypoint": "write the program as the job's 'Command', and a script as [sh, -ec, SCRIPT]",
    "mailto email emails": "add an entry with an smtp:// URL to 'Webhooks', and name it in the job's 'Notify'",
    "interval every rate oncalendar": "write the times as a cron expression, in a schedule's 'Schedule'",
    "sla dueby finishby": "to hear of work that is not done in time, give the job 'DoneBy'",
    "catchup backfill persistent": "to make up missed times, give the job 'CatchUpSeconds'",
    "concurrency maxinstances maxactiveruns parallelism singleton overlap": (
        "limit simultaneous runs with the job's 'NumberParallelJob', or a schedule's 'ConcurrencyPolicy'"
    ),
    "envfile environmentfile": "write the variables in 'Environments', or let a shell load the file",
}


def advice_for_foreign_key(key: str) -> str | None:
    """What to do here, if this is a well-known key of other schedulers. A similar spelling would mislead."""
    word = key.lower().replace("_", "").replace("-", "")
    return next((advice for keys, advice in _ADVICE_BY_KEYS.items() if word in keys.split()), None)


def places_of(key: str, *, is_body: bool = False) -> list[str]:
    """The places that take this key, in any case. Whoever sends `Job` in a request does not mean a webhook's key."""
    places = (_JOB, _TRIGGER, _SCHEDULE) if is_body else KEYS_BY_PLACE
    return [place for place in places if key.lower() in KEYS_BY_PLACE[place].lower().split()]
