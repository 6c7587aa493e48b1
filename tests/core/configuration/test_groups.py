"""The errors in the definitions of groups."""

import json

import pytest

from slimjobs.core.configuration.document.groups import GROUP_KEYS
from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.configuration.fields.job_fields import JOB_FIELDS
from slimjobs.core.configuration.settings.settings import OrchestratorKind
from slimjobs.deploy.cli.operations.check.warnings import warnings_about

WORK = {"Command": ["true"]}
GROUP = {"GroupOf": ["Work"]}


def read(jobs):
    return read_configuration(json.dumps({"Configurations": {"work": WORK, **jobs}}))


@pytest.mark.parametrize(
    ("jobs", "key", "text"),
    [
        ({"g": {"GroupOf": ["wrok"]}}, "g.GroupOf", "did you mean 'work'"),
        ({"g": {"GroupOf": ["work", "WORK"]}}, "g.GroupOf", "given twice"),
        ({"g": {"GroupOf": [f"j{n}" for n in range(101)]}}, "g.GroupOf", "at most 100"),
        ({"g": {"GroupOf": ["g"]}}, "g.GroupOf", "cycle: g -> g"),
        ({"g": GROUP, "work": {**WORK, "OnFailure": ["g"]}}, "g.GroupOf", "cycle: g -> work -> g"),
        ({"g": GROUP, "outer": {"GroupOf": ["g"]}}, "outer.GroupOf", "do not nest"),
        ({"g": {**GROUP, **WORK}}, "g.Command", "cannot have Command"),
        ({"g": {**GROUP, "Requeue": {"Times": 1}}}, "g.Requeue", "cannot have Requeue"),
        ({"g": {**GROUP, "ReplaceQueued": True}}, "g.ReplaceQueued", "cannot have ReplaceQueued"),
        ({"g": {**GROUP, "Visibility": "Public"}}, "g.GroupOf", "AllowPublicParents"),
        ({"Default": GROUP}, "Default.GroupOf", "Default cannot be a group"),
    ],
)
def test_error_is_at_its_key(jobs, key, text):
    [problem] = [each for each in map(str, read(jobs).problems) if key in each]
    assert text in problem


def test_group_needs_no_command():
    configuration = read(
        {"g": {**GROUP, "Visibility": "Public"}, "work": {**WORK, "AllowPublicParents": True}}
    ).configuration
    assert configuration.definitions["g"].group_of == ("work",)
    assert list(warnings_about(configuration, OrchestratorKind.PROCESS)) == []


def test_keys_of_groups_exist():
    assert {field.key for field in JOB_FIELDS} >= GROUP_KEYS


def test_check_warns_of_a_schedule_whose_items_lack_a_parameter():
    jobs = {"work": {**WORK, "Parameters": {"DAY": {"Type": "string", "Required": True}}}, "g": GROUP}
    text = json.dumps({"Configurations": jobs, "Schedules": {"g": [{"Schedule": "@daily"}]}})
    [warning] = warnings_about(read_configuration(text).configuration, None)
    assert "would never start a run: the parameter 'DAY' is required" in warning.text
