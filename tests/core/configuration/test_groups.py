"""The errors in the definitions of groups."""

import json

import pytest

from slimjobs.core.configuration.groups import GROUP_KEYS
from slimjobs.core.configuration.job_fields import JOB_FIELDS
from slimjobs.core.configuration.job_warnings import configuration_warnings
from slimjobs.core.configuration.jobs import read_configuration
from slimjobs.core.configuration.settings import OrchestratorKind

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
    configuration = read({"g": GROUP}).configuration
    assert configuration.definitions["g"].group_of == ("work",)
    assert list(configuration_warnings(configuration, OrchestratorKind.PROCESS)) == []


def test_keys_of_groups_exist():
    assert {field.key for field in JOB_FIELDS} >= GROUP_KEYS
