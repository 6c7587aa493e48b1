"""The key `Hook`."""

import json

import msgspec
import pytest

from slimjobs.core.configuration.advice.job_warnings import configuration_warnings
from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.configuration.fields.rendering import render_hook
from slimjobs.core.configuration.severity import Severity
from slimjobs.core.orchestrators.kubernetes.discovery.cron_jobs import CronJob, CronJobMeta, found_definition
from slimjobs.eventlog.events.levels import blocking

SIGNED = {"Signature": "GitHub", "SecretFile": "/run/secrets/hook"}


def read(hook, name="deploy", **keys):
    return read_configuration(json.dumps({"Configurations": {name: {"Command": ["true"], "Hook": hook, **keys}}}))


@pytest.mark.parametrize(
    ("hook", "keys", "error"),
    [
        (True, {}, "expected an object"),
        ({"Signature": "GitHub"}, {}, "exactly one of"),
        (SIGNED | {"SecretVariable": "A"}, {}, "exactly one of"),
        ({"SecretVariable": "A"}, {}, 'needs a Signature: "GitHub", "Stripe" or "Standard"'),
        (SIGNED | {"Signature": None}, {}, "'Signature' has no value"),
        (SIGNED | {"Signature": "GitLab"}, {}, '"GitHub", "Stripe" or "Standard"'),
        ({"When": {"ref": "a"}}, {}, "expected a JSON Pointer"),
        ({"When": {"Authorization": "a"}}, {}, '"X-GitHub-Event", "X-Gitea-Event" or "X-Gitlab-Event"'),
        ({"When": {"X-GitHub-Event": "a", "x-github-event": "b"}}, {}, "twice"),
        ({"When": {"X-GitHub-Event": None}}, {}, "expected a string"),
        ({"Parameters": {"A": "X-GitHub-Event"}}, {"Parameters": {"A": {}}}, "expected a JSON Pointer"),
        ({"When": {'/a"': "a"}}, {}, "control character"),
        ({"When": {"/ref": ["a"]}}, {}, "expected a string"),
        ({"When": {"/ref": None}}, {}, "expected a string"),
        ({"Parameters": {"A": "$.a"}}, {"Parameters": {"A": {}}}, "expected a JSON Pointer"),
        ({"Parameters": {"COMIT": "/a"}}, {"Parameters": {"COMMIT": {}}}, "did you mean 'COMMIT'"),
        ({}, {"Parameters": {"A": {"Required": True}}}, "the job requires 'A'"),
        ({"Parameters": {"A": "/a"}}, {"Parameters": {"A": {}}, "AllowedOverrides": []}, "must list Parameters"),
        ({}, {"name": "Default"}, "Default cannot have a Hook"),
    ],
)
def test_error_names_its_cause(hook, keys, error):
    [problem] = read(hook, **keys).problems
    assert error in problem.text


@pytest.mark.parametrize("key", ["Secret", "SecretFile", "SecretVariable", "Signature"])
@pytest.mark.parametrize("secret", ["whsec_abcdef12", "abcdef12" * 8])
def test_secret_in_the_configuration_is_refused_and_not_quoted(key, secret):
    problems = read({"Signature": "GitHub", key: secret}).problems
    assert problems
    assert "abcdef12" not in repr(problems)


def test_signature_on_a_public_job_gets_advice():
    [warning] = configuration_warnings(read(SIGNED, Visibility="Public").configuration, None)
    assert (warning.severity, "without a signature" in warning.text) == (Severity.ADVICE, True)


@pytest.mark.parametrize("key", ["/ref", "X-GitHub-Event"])
def test_wildcard_gets_advice(key):
    [warning] = configuration_warnings(read({"When": {key: "v*", "/a": "b"}}).configuration, None)
    assert (warning.severity, f"'*' in the value for {key}," in warning.text) == (Severity.ADVICE, True)


def test_wildcard_in_a_pointer_gets_advice():
    hook = {"When": {"/commits/*/id": "a"}, "Parameters": {"A": "/tags/*"}}
    first, second = configuration_warnings(read(hook, Parameters={"A": {}}).configuration, None)
    assert ("/commits/*/id" in first.text, "/tags/*" in second.text) == (True, True)


def test_event_header_is_read_in_any_case_and_waits_for_older_nodes():
    hook = read({"When": {"X-GITLAB-event": "Push Hook", "/ref": "a"}}).configuration.definitions["deploy"].hook
    assert render_hook(hook).when == {"X-Gitlab-Event": "Push Hook", "/ref": "a"}
    assert [each.name for each in blocking(hook, 4)] == ["a header in When"]


def test_cron_job_cannot_declare_a_hook():
    annotations = {"SlimFaas/Job": "true", "SlimFaas/Hook": json.dumps(SIGNED)}
    job = {"template": {"spec": {"containers": [{"image": "a:1"}]}}}
    spec = msgspec.json.encode({"suspend": True, "schedule": "@daily", "jobTemplate": {"spec": job}})
    assert found_definition(CronJob(CronJobMeta("deploy", annotations), msgspec.Raw(spec))).definition.hook is None
