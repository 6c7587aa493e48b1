"""The JSON Schema agrees with the readers, the manual, and its copy in the repository."""

import json
import re

import jsonschema_rs
import pytest
from click.testing import CliRunner

from slimjobs.core.configuration import readers
from slimjobs.core.configuration.document.jobs import read_configuration, read_texts
from slimjobs.core.configuration.document.texts import ConfigurationText
from slimjobs.core.configuration.schema.document import configuration_schema
from slimjobs.core.json.tree import to_builtins
from slimjobs.deploy.cli.operations.schema import print_schema
from tests.support.documents import BLOCK, REPOSITORY, read

SCHEMA = configuration_schema()
VALIDATOR = jsonschema_rs.Draft7Validator(SCHEMA)


def test_copy_is_current():
    is_current = read("deploy/jobs.schema.json") == CliRunner().invoke(print_schema).output
    assert is_current, "write it: slimjobs schema > deploy/jobs.schema.json"


def test_every_configuration_in_the_manual_is_valid_and_passes():
    section = r'(?m)^(\{\s*")?(Configurations|Schedules|Pools|Webhooks|Dependencies)"?:'
    examples = [[read("deploy/compose/configuration/jobs.yaml")], re.findall("echo '(.*)' > ", read("README.md"))]
    for page in REPOSITORY.glob("docs/**/*.md"):
        blocks = [each["text"] for each in BLOCK.finditer(read(page)) if each["language"] in ("yaml", "json", "jsonc")]
        found = [text for text in blocks if re.search(section, text)]
        examples += [found] if page.stem in ("jobs-in-git", "three-teams") else [[text] for text in found]
    assert len(examples) > 25
    for files in examples:
        texts = [ConfigurationText(each, may_be_yaml=True) for each in files]
        assert read_texts(texts).problems == (), files
        for text in texts:
            VALIDATOR.validate(to_builtins(text.parse().root.typed().value))


def closed_objects(schema, path=()):
    """The path and the schema of each object with fixed keys."""
    if "properties" in schema:
        yield path, schema
    inner = {**schema.get("properties", {}), "abc": schema.get("additionalProperties"), 0: schema.get("items")}
    for step, each in inner.items():
        for choice in each.get("anyOf", [each]) if each else ():
            yield from closed_objects(choice, (*path, step))


def nested(path, value):
    for step in reversed(path):
        value = [value] if step == 0 else {step: value}
    return value


OBJECTS = dict(closed_objects(SCHEMA))


@pytest.mark.parametrize("path", OBJECTS, ids=str)
def test_object_has_the_keys_of_its_reader_and_no_others(path, monkeypatch):
    known = []
    monkeypatch.setattr(readers, "did_you_mean", lambda _, keys: known.extend(keys))
    read_configuration(json.dumps(nested(path, {"Unknown": 1})))
    assert sorted(known) == sorted(OBJECTS[path]["properties"])
    assert any("Unknown" in each.message for each in VALIDATOR.iter_errors(nested(path, {"Unknown": 1})))


def test_defaults_bounds_and_ignored_keys():
    keys = OBJECTS["Configurations", "abc"]["properties"]
    assert (keys["TtlSecondsAfterFinished"]["default"], keys["Visibility"]["default"]) == (60, "Private")
    assert not VALIDATOR.is_valid({"Configurations": {"a": {"NumberParallelJob": 0}}})
    ignored = {"$schema": "jobs.schema.json", "x-shared": {"a": 1}}
    assert (VALIDATOR.is_valid(ignored), read_configuration(json.dumps(ignored)).problems) == (True, ())
