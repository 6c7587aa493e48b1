"""Declarations of parameters, in the configuration and in a CronJob."""

import copy
import json

import pytest

from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.orchestrators.kubernetes.discovery.cron_jobs import found_definition
from slimjobs.deploy.cli.operations.check.warnings import warnings_about
from slimjobs.eventlog.events.definitions import Parameter, ParameterType
from tests.core.orchestrators.kubernetes.support import cron_jobs


def read(parameters, others=(), schedules=(), **keys):
    jobs = {"job": {"Command": ["true"], "Parameters": parameters, **keys}, **dict(others)}
    return read_configuration(json.dumps({"Configurations": jobs, "Schedules": {"job": schedules}}))


@pytest.mark.parametrize(
    ("parameters", "path", "text"),
    [
        (["A"], "", "an object"),
        ({"A": "acme"}, ".A", "a declaration"),
        ({"A": {"Type": "number"}}, ".A.Type", '"integer"'),
        ({"A": {"Requried": True}}, ".A.Requried", "did you mean 'Required'"),
        ({"A": {"Shown": "roles"}}, ".A.Shown", "true or false"),
        ({"A": {"Minimum": 0}}, ".A.Minimum", "needs"),
        ({"A": {"Type": "integer", "Minimum": 2, "Maximum": 1}}, ".A.Maximum", "at least the Minimum"),
        ({"A": {"Type": "integer", "Maximum": 0, "Default": 1}}, ".A.Default", "at most 0"),
        ({"A": {"Type": "integer", "Enum": [1, "x"]}}, ".A.Enum[1]", "whole number"),
        ({"A": {"Enum": []}}, ".A.Enum", "at least one"),
        ({"A": {"Enum": ["a"], "Default": "b"}}, ".A.Default", 'must be "a"'),
        ({"A": {"Required": True, "Default": "a"}}, ".A.Default", "never uses"),
        ({"A": {"Default": "a" * 16384}}, "", "the limit is 16384"),
        ({"A": {}, "a": {}}, ".a", "twice"),
        ({"SLIMFAAS_RESULT_FILE": {}}, ".SLIMFAAS_RESULT_FILE", "reserved"),
        ({"dry-run": {}}, "['dry-run']", "letters, digits"),
        ({f"P{number}": {} for number in range(101)}, "", "at most 100"),
    ],
)
def test_invalid_declaration_is_reported_at_its_key(parameters, path, text):
    [problem] = read(parameters).problems
    assert problem.path == f"$.Configurations.job.Parameters{path}"
    assert text in problem.text


def test_parameter_cannot_replace_a_secret():
    [problem] = read({"DB": {}}, Environments=[{"name": "DB", "valueFrom": {"file": "/db"}}]).problems
    assert "'DB' is also a variable" in problem.text


def test_parent_must_declare_what_its_follow_up_requires():
    required = {"A": {"Required": True}}
    [problem] = read(required, {"parent": {"OnFailure": ["job"]}}).problems
    assert problem.path == "$.Configurations.parent.OnFailure"
    assert read(required, {"parent": {"OnFailure": ["job"], "Parameters": required}}).problems == ()
    assert read(required, {"group": {"GroupOf": ["job"]}}).problems == (), "its items can bring their own"


def test_check_warns_of_incomplete_schedules_and_unsafe_names():
    configuration = read({"PATH": {"Required": True}}, schedules=[{"Schedule": "@daily"}]).configuration
    schedule, name = warnings_about(configuration, None)
    assert "would never start a run: the parameter 'PATH' is required" in schedule.text
    assert "rename it" in name.text


def test_cron_job_declares_parameters_as_json():
    def found(text):
        manifest = copy.deepcopy(dict(cron_jobs.FIBONACCI))
        manifest["metadata"]["annotations"]["SlimFaas/Parameters"] = text
        return found_definition(cron_jobs.read(manifest))

    declared = found('{"N": {"Type": "Integer", "Default": "+07"}, "A": {"Shown": true}}').definition.parameters
    assert declared == (Parameter("N", ParameterType.INTEGER, default="7"), Parameter("A", shown=True))
    [problem] = found('{"N": {}, ').problems
    assert problem.startswith("the annotation SlimFaas/Parameters")
