"""The role that the chart gives to the namespace's pods, and to its own backup and archiver."""

import shutil
import subprocess

import pytest

from tests.e2e.support.chart import CHART, helm, release, rendered
from tests.e2e.support.manifests import one
from tests.support.builds import TENTH_CODE

SETTING = "SlimFaas__InternalRole"
BACKUP = {"schedule": "@daily", "claim": "backups"}
ARCHIVE = {"destination": "s3://evidence/jobs", "keySecret": "key"}
OWN_SECRETS = {"lower": {SETTING: "read"}, "other": {"ALERT_URL": "https://example.com"}}


def role_of(objects):
    """The setting as Kubernetes resolves it: a later source wins, and `env` comes after `envFrom`."""
    [container] = one(objects, "StatefulSet", "jobs-slimfaas")["spec"]["template"]["spec"]["containers"]
    variables = {}
    for source in container.get("envFrom", ()):
        if "secretRef" in source:
            variables |= OWN_SECRETS[source["secretRef"]["name"]]
        else:
            variables |= one(objects, "ConfigMap", source["configMapRef"]["name"])["data"]
    direct = [each["value"] for each in container["env"] if each["name"] == SETTING]
    assert len(direct) <= 1
    return direct[0] if direct else variables.get(SETTING)


def notes(values, chart=CHART):
    [text] = [text for file, text in rendered("jobs", "ops", values, chart=chart).items() if file.endswith("NOTES.txt")]
    return text


@pytest.fixture(scope="module")
def reused(tmp_path_factory):
    """The chart as `helm upgrade --reuse-values` sees it: each such upgrade keeps the defaults of 0.10.0."""
    chart = shutil.copytree(CHART, tmp_path_factory.mktemp("reused") / "chart")
    show = ["git", "show", f"{TENTH_CODE.commit}:deploy/chart/values.yaml"]
    (chart / "values.yaml").write_bytes(subprocess.check_output(show, cwd=CHART))
    return chart


def test_no_role_is_set_by_default():
    assert role_of(release("jobs", "ops")) is None
    assert "internalRole" not in notes({})


@pytest.mark.parametrize("role", ["admin", "operate", "trigger", "read", "backup"])
def test_explicit_role_is_passed_on(role):
    assert role_of(release("jobs", "ops", internalRole=role)) == role


def test_lower_role_may_be_set_only_once():
    assert "are both set" in helm("jobs", "ops", {"internalRole": "read", "settings": {SETTING: "read"}}).stderr


@pytest.mark.parametrize(
    ("values", "role"),
    [
        ({}, "admin"),
        ({"extraEnvFrom": [{"secretRef": {"name": "other"}}]}, "admin"),
        ({"extraEnvFrom": [{"secretRef": {"name": "lower"}}]}, "read"),
        ({"extraEnv": [{"name": SETTING, "value": "read"}]}, "read"),
        ({"settings": {SETTING: "read"}}, "read"),
        ({"internalRole": "read"}, "read"),
    ],
)
def test_reused_values_keep_the_role_that_pods_had(reused, values, role):
    assert role_of(release("jobs", "ops", chart=reused, **values)) == role


def test_notes_say_how_to_drop_a_reused_admin(reused):
    assert '--reuse-values --set internalRole=""' in notes({}, reused)
    assert role_of(release("jobs", "ops", chart=reused, internalRole="")) is None


@pytest.mark.parametrize("role", ["", "read"])
@pytest.mark.parametrize("own", [{}, {"example.com/team": "jobs"}])
def test_only_backup_and_archiver_are_annotated(role, own):
    extra = {"podAnnotations": own}
    objects = release("jobs", "ops", internalRole=role, backup=BACKUP | extra, archive=ARCHIVE | extra)
    backup = one(objects, "CronJob", "jobs-slimfaas-backup")["spec"]["jobTemplate"]
    for workload in (backup, one(objects, "Deployment", "jobs-slimfaas-archiver")):
        assert workload["spec"]["template"]["metadata"]["annotations"] == {"SlimFaas/Role": "backup", **own}
    assert "SlimFaas/Role" not in str(one(objects, "StatefulSet", "jobs-slimfaas"))
