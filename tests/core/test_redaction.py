"""Messages that may name a Secret are withheld. The names that users choose do not count."""

import pytest

from slimjobs.core.redaction import WITHHELD, redacted
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL, Grant, Rights, Role

OPERATOR = Rights(False, Grant(Role.OPERATE, "ops"))


@pytest.mark.parametrize("name", ["rotate-secrets", "secret-sync", "secrets", "secretary", "configmap-sync"])
@pytest.mark.parametrize(
    "message",
    [
        "the only attempt failed: StartError (cannot run '{}': No such file or directory)",
        "/opt/{}: Permission denied",
        "3 runs are queued for '{}'",
        'Back-off pulling image "registry.example/{}:1"',
        'pods "{}-slimfaas-job-abc" is forbidden: exceeded quota',
        "{}: Rejected, HTTP 404",
        "cannot read the file of the variable API_SECRET of '{}'",
    ],
)
def test_names_of_jobs_programs_and_images_hide_nothing(name, message):
    assert redacted(message.format(name), OPERATOR) == message.format(name)


@pytest.mark.parametrize(
    "message",
    [
        'secret "db" not found',
        'StartDeadlineExceeded: configmap "db" not found',
        'the only attempt failed: Error (secret "db" not found)',
        'secrets "db" is forbidden',
        r'CreateContainerConfigError: "secret \"db\" not found"',
        'Error:configmap "db" not found',
        "couldn't find key a in Secret jobs/db",
        "Unable to retrieve some image pull secrets (db)",
        'MountVolume.SetUp failed for volume "db" : failed to sync secret cache',
        'spec.imagePullSecrets[0].name: Invalid value: "d b"',
        'spec.volumes[0].secret.items[0].path: Invalid value: "/db"',
        'envFrom[0].configMapRef.name: Invalid value: "d b"',
        'volume with secret.secretName="db" is not allowed',
        'Invalid value: {"secret":{"name":"db"}}',
        'Get "https://api.example/api/v1/namespaces/jobs/secrets/db": timeout',
        'error mounting "/var/lib/kubelet/pods/1/volumes/kubernetes.io~secret/db"',
        "failed to get secretproviderclass jobs/db",
        "ValidatingAdmissionPolicy 'p' denied request: db",
        'pods "rotate-secrets-slimfaas-job-abc": secret "db" not found',
    ],
)
def test_only_administrators_see_what_may_name_a_secret(message):
    assert [redacted(message, each) for each in (ADMINISTRATOR, OPERATOR, EXTERNAL)] == [message, WITHHELD, WITHHELD]


def test_timeout_loses_only_the_cause_that_was_appended():
    timeout = "DeadlineExceeded: Job was active longer than specified deadline; it never started: "
    assert redacted(f'{timeout}secret "db" not found', EXTERNAL) == timeout + WITHHELD
    assert redacted(f"{timeout}Unschedulable", EXTERNAL) == f"{timeout}Unschedulable"
    assert redacted(f'admission webhook "a" denied the argument {timeout}db', EXTERNAL) == WITHHELD
