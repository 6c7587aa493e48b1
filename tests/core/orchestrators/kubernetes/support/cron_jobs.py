"""An ordinary suspended CronJob that declares a job, and parts to add to it."""

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from slimjobs.core.orchestrators.kubernetes.discovery.cron_jobs import CronJob

ADOPT = {"SlimFaas/UseCronJobSchedule": "true"}
TOKYO = {"timeZone": "Asia/Tokyo", "concurrencyPolicy": "Forbid", "startingDeadlineSeconds": 3600}
FAIL_ON_2 = {"rules": [{"action": "FailJob", "onExitCodes": {"operator": "In", "values": [2]}}]}
KUEUE_LABELS = {"kueue.x-k8s.io/queue-name": "night", "cost-centre": "42"}
# The example in SlimFaas' documentation of jobs.
FIBONACCI: Final[Mapping[str, Any]] = {
    "apiVersion": "batch/v1",
    "kind": "CronJob",
    "metadata": {
        "name": "fibonacci5",
        "namespace": "slimfaas-demo",
        "annotations": {
            "SlimFaas/Job": "true",
            "SlimFaas/DefaultVisibility": "Public",
            "SlimFaas/NumberParallelJob": "1",
            "SlimFaas/DependsOn": "fibonacci1,fibonacci2",
        },
    },
    "spec": {
        "schedule": "0 0 * * *",
        "suspend": True,
        "jobTemplate": {
            "spec": {
                "backoffLimit": 1,
                "ttlSecondsAfterFinished": 60,
                "template": {
                    "spec": {
                        "containers": [
                            {
                                "name": "fibonacci11",
                                "image": "axaguildev/fibonacci-batch:latest",
                                "resources": {
                                    "requests": {"cpu": "400m", "memory": "400Mi"},
                                    "limits": {"cpu": "400m", "memory": "400Mi"},
                                },
                            }
                        ],
                        "restartPolicy": "Never",
                    }
                },
            }
        },
    },
}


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


def read(written: Mapping[str, Any]) -> CronJob:
    return msgspec.json.decode(msgspec.json.encode(written), type=CronJob)
