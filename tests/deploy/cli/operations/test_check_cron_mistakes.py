"""`slimjobs check` advises against common mistakes in cron expressions, and still passes."""

import json

import pytest
from click.testing import CliRunner

from slimjobs.deploy.cli.operations.check.command import check_configuration


def configuration(schedules):
    return {"Configurations": {"report": {"Image": "report:1"}}, "Schedules": {"report": schedules}}


def cron_job(schedules):
    pod = {"restartPolicy": "Never", "containers": [{"name": "report", "image": "report:1"}]}
    spec = {"schedule": "0 0 31 * *", "suspend": True, "jobTemplate": {"spec": {"template": {"spec": pod}}}}
    annotations = {"SlimFaas/Job": "true", "SlimFaas/Schedules": json.dumps(schedules)}
    metadata = {"name": "report", "annotations": annotations}
    return {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": metadata, "spec": spec}


@pytest.mark.parametrize("document", [configuration, cron_job])
@pytest.mark.parametrize(
    ("expression", "replacement"),
    [("0 3 1-7 * 1", "0 3 * * MON#1"), ("* 3 * * *", "0 3 * * *"), ("0 9 30 * *", "0 9 L * *")],
)
def test_mistake_gets_advice_that_passes_a_strict_check(document, expression, replacement):
    text = json.dumps(document([{"Schedule": expression}]))
    result = CliRunner().invoke(check_configuration, ["--strict", "--json", "-"], input=text, catch_exceptions=False)
    assert result.exit_code == 0, result.output
    [warning] = json.loads(result.stdout)["Warnings"]
    assert f"report: the schedule '{expression}' " in warning
    assert warning.endswith(f"write '{replacement}'")
