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
        GroupOf Description Hook FinishesOnStop AnySuccessCounts""",
    _TRIGGER: _OF_RUNS,
    _SCHEDULE: f"{_OF_RUNS} Schedule TimeZone ConcurrencyPolicy StartingDeadlineSeconds NotAfter",
    "an entry of 'Webhooks'": "Url UrlFile UrlVariable Secret SecretFile SecretVariable Format Faults OutputLines Job",
    "an entry of 'Pools'": "Slots MinHoldSeconds",
    "an entry of 'Dependencies'": "Command ReadyPort ReplicasAtStart TimeoutSecondBeforeSetReplicasMin",
    "a job's 'Resources'": "Requests Limits",
    "a job's 'Requeue'": "Times DelaySeconds ExceptExitCodes",
    "a job's 'Container'": "Mounts User Network",
    "a job's 'Hook'": "Signature SecretFile SecretVariable When Parameters",
    "an entry of a job's 'Notify'": "Webhook On OutputLines",
}


def places_of(key: str, *, is_body: bool = False) -> list[str]:
    """The places that take this key, in any case. Whoever sends `Job` in a request does not mean a webhook's key."""
    places = (_JOB, _TRIGGER, _SCHEDULE) if is_body else KEYS_BY_PLACE
    return [place for place in places if key.lower() in KEYS_BY_PLACE[place].lower().split()]
