"""What an editor shows for each key of a job and of a schedule. The manual has a table for each topic."""

from __future__ import annotations

from typing import Final

JOB_KEYS_BY_TOPIC: Final = {
    "What to run": {
        "Description": "Plain text about the job, for the dashboard and its search. Whoever sees the job can read it.",
        "Command": (
            "The program and its first arguments, by default those of the image. A relative path starts at the working "
            "directory."
        ),
        "Args": (
            "The arguments that follow the command. A trigger may replace them. After `sh -c SCRIPT`, the first is "
            "`$0`, and the second `$1`."
        ),
        "Environments": (
            "Environment variables, as `[{name: A, value: 1}]`, or in the configuration also as `{A: 1}`. Their values "
            "are stored, so give secrets by reference. A process inherits only `PATH` and `HOME`."
        ),
        "Parameters": "The checked inputs that a trigger may give, by the name of their variable.",
        "Hook": "Lets the webhook of another service start the job, with `POST /hooks/JOB`.",
        "WorkingDirectory": "The working directory, as an absolute path. By default that of the service or the image.",
        "GroupOf": "Instead of a command: up to 100 jobs to run as a group.",
    },
    "When it starts": {
        "NumberParallelJob": "The number of slots: how many runs may be active at once.",
        "NumberParallelPerKey": "How many runs with the same `ConcurrencyKey` may be active at once.",
        "Pool": "A pool whose slots the job shares with others.",
        "MaxQueuedJobs": (
            "How many runs may wait. A trigger above it gets 429. `SlimFaas__MaxQueuedJobs` always applies too."
        ),
        "ReplaceQueued": "Whether a new run cancels the queued run with the same `ConcurrencyKey`.",
        "DependsOn": "Services that must be ready before a run starts.",
    },
    "Retries": {
        "BackoffLimit": (
            "How many further attempts may follow a failed one. They start after 10 s, 20 s and so on, up to 10 min."
        ),
        "Requeue": "Further tries, which free the slot while they wait.",
    },
    "Timeouts": {
        "ActiveDeadlineSeconds": "The timeout for all attempts of a run together.",
        "StartDeadlineSeconds": "The timeout for a run that has a slot but does not start.",
    },
    "After a run": {
        "OnSuccess": "Up to 10 jobs to start after a run that succeeded.",
        "OnFailure": "Up to 10 jobs to start after a run that failed.",
        "Notify": "The webhooks that get this job's own messages. Alerts for all jobs do not need it.",
        "CatchUpSeconds": (
            "Every scheduled time needs a success of its own. A time without a run is made up if at most this old."
        ),
        "AnySuccessCounts": (
            "Whether a success gives up the job's earlier triggered failures, whatever their input. For deployments, "
            "not for payments."
        ),
        "DoneBy": (
            "The deadline of the job's work: a time of day such as `06:00`, or a duration such as `15m`. Both count "
            "from when the work was due."
        ),
        "ExpectSuccessSeconds": "The job is late when no run has succeeded for this long.",
        "TtlSecondsAfterFinished": (
            "How long after its end a run expires. Its pod is then removed, and only the history lists it. A run "
            "expires sooner if the job has more ended runs than `SlimFaas__MaxFinishedJobs`."
        ),
        "StoreOutputDays": (
            "For how many days after a run's end the runner stores its output. By default 7, or 0 if the job keeps no "
            "output."
        ),
        "KeepFailedOutputBytes": "How much of the end of a failed attempt's output stays in the history.",
        "KeepSucceededOutputBytes": "How much of the end of a successful attempt's output stays in the history.",
        "KeepResult": "Whether the job returns what it writes to `$SLIMFAAS_RESULT_FILE`.",
    },
    "What external callers may do": {
        "Visibility": "`Public` lets external callers see and trigger the job.",
        "AllowedOverrides": (
            "What external callers may override, such as `[Args, Environments/REPORT_*]`. Set it in every public job: "
            "by default, they may override everything but unsafe variables, and no variable if the job has a secret."
        ),
        "MaxPriority": "The highest priority that external callers may ask for.",
        "MaxDelaySeconds": "The longest delay that external callers may ask for.",
        "AllowPublicParents": (
            "Whether public jobs may start this job through `OnSuccess`, `OnFailure`, `GroupOf` or `Notify`."
        ),
    },
    "Containers and pods": {
        "Image": "The container image.",
        "ImagesWhitelist": "Images that a trigger may choose. `*` matches any characters.",
        "ImagePullDeadlineSeconds": "A run fails when its image cannot be pulled for this long.",
        "Resources": (
            "The `Requests` and `Limits` of the container. Processes get the limits only with "
            "`SlimFaas__EnforceResources`."
        ),
        "Container": "Docker: the mounts, user and network of the container.",
        "RestartPolicy": (
            "Kubernetes: `OnFailure` retries in the same pod, but stops the last retry as it starts. Prefer `Never`."
        ),
        "FinishesOnStop": (
            "Whether the job completes its work after SIGTERM. Exit code 0 is then a success even if its pod or "
            "container was stopped from outside."
        ),
        "StopSidecars": (
            "Kubernetes: whether an attempt ends with the job's own container, even if others keep running."
        ),
        "PodTemplate": "Kubernetes: the template that the job's pods are made from.",
        "JobMetadata": "Kubernetes: `labels` and `annotations` for the Job itself.",
        "PodFailurePolicy": "Kubernetes: the `podFailurePolicy` of the Job. It needs `RestartPolicy: Never`.",
        "AllowReferenceOverrides": (
            "Kubernetes: whether a trigger may add references to Secrets and ConfigMaps (`valueFrom`). An external one "
            "also needs an entry in `AllowedOverrides`."
        ),
    },
}

JOB_KEYS: Final = {key: text for keys in JOB_KEYS_BY_TOPIC.values() for key, text in keys.items()}

SCHEDULE_KEYS: Final = JOB_KEYS | {
    "Alias": "A name for the schedule, such as a customer. It stays the same schedule through every edit.",
    "Args": "Arguments that replace the job's Args.",
    "ConcurrencyKey": "What the runs work on, such as a customer.",
    "ConcurrencyPolicy": "What happens when a run is due while an earlier one has not ended.",
    "NotAfter": "The last day, such as 2030-01-31, or the last time, such as 2030-01-31T08:00:00Z, of the schedule.",
    "NotBefore": "The first day, such as 2030-01-01, or the first time, such as 2030-01-01T08:00:00Z, of the schedule.",
    "Parameters": "Values for the parameters of the job.",
    "Priority": "Runs with a higher priority leave the queue first.",
    "Schedule": "A cron expression with five fields, or a macro such as @hourly. In YAML, put it in quotes.",
    "StartingDeadlineSeconds": "How late a run may still be queued.",
    "TimeZone": "An IANA time zone, such as Europe/Paris. By default, that of SlimFaas__JobDefaultTimeZone.",
}
