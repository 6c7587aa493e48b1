"""The key `Requeue`, in the configuration and as the annotation of a CronJob."""

import json

import msgspec
import pytest

from slimjobs.core.configuration.document.definitions import read_definition
from slimjobs.core.json.relaxed import RelaxedDocument
from slimjobs.core.orchestrators.kubernetes.discovery.cron_jobs import CronJob, CronJobMeta, found_definition
from slimjobs.eventlog.events.definitions import Requeue


@pytest.mark.parametrize(
    ("keys", "error"),
    [
        ({"Requeue": 5}, '{"Times": 5'),
        ({"Requeue": {}}, "'Times' is missing"),
        ({"Requeue": {"Times": 0}}, "from 1 to 1000"),
        ({"Requeue": {"Times": 1, "DelaySecond": 1}}, "did you mean 'DelaySeconds'"),
        ({"Requeue": {"Times": 1, "ExceptExitCodes": [0]}}, "from 1 to 255"),
        ({"Requeue": {"Times": 1}, "BackoffLimit": 0}, "cannot have a 'BackoffLimit'"),
    ],
)
def test_error_names_its_cause(keys, error):
    document = RelaxedDocument(json.dumps(keys))
    read_definition(document.root)
    [problem] = document.problems
    assert error in problem.text


def adopted(requeue, **job):
    annotations = {f"SlimFaas/{name}": "true" for name in ("Job", "UseCronJobSchedule", "ReplaceQueued")}
    job["template"] = {"spec": {"containers": [{"image": "a:1"}]}}
    spec = msgspec.json.encode({"suspend": True, "schedule": "@daily", "jobTemplate": {"spec": job}})
    return found_definition(
        CronJob(CronJobMeta("import", annotations | {"SlimFaas/Requeue": requeue}), msgspec.Raw(spec))
    )


def test_annotation_replaces_the_backoff_of_kubernetes():
    definition = adopted('{"Times": 3}').definition
    assert (definition.requeue, definition.backoff_limit, definition.replace_queued) == (Requeue(3, 10), 0, True)
    assert adopted('{"Times": 3}', backoffLimit=2).problems[0].startswith("spec.jobTemplate.spec.backoffLimit: ")
    assert adopted("{Times").problems[0].startswith("the annotation SlimFaas/Requeue: expected an object")
