"""An ordinary suspended CronJob that declares a job, and parts to add to it."""

ADOPT = {"SlimFaas/UseCronJobSchedule": "true"}
TOKYO = {"timeZone": "Asia/Tokyo", "concurrencyPolicy": "Forbid", "startingDeadlineSeconds": 3600}
FAIL_ON_2 = {"rules": [{"action": "FailJob", "onExitCodes": {"operator": "In", "values": [2]}}]}
KUEUE_LABELS = {"kueue.x-k8s.io/queue-name": "night", "cost-centre": "42"}


def cron_job(name="nightly", *, annotations=(), spec=(), job_metadata=(), job=(), pod=(), container=()):
    main = {"name": "main", "image": "busybox:1", "command": ["echo", "hello"], **dict(container)}
    template = {"spec": {"restartPolicy": "Never", "containers": [main], **dict(pod)}}
    job_template = {"metadata": dict(job_metadata), "spec": {"template": template, **dict(job)}}
    return {
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "metadata": {"name": name, "annotations": {"SlimFaas/Job": "true", **dict(annotations)}},
        "spec": {"schedule": "0 3 * * *", "suspend": True, "jobTemplate": job_template, **dict(spec)},
    }
