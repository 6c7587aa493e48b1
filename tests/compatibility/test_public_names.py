"""Renaming a class changes no wire tag, no event type and no name in the OpenAPI document."""

import ast
import json
import subprocess
import sys
from pathlib import Path
from typing import get_args

import msgspec
import pytest

from slimjobs.eventlog.events.record import TYPE_NAMES, Event
from slimjobs.http.openapi.document import document
from slimjobs.http.openapi.schema_names import SCHEMA_NAMES
from slimjobs.http.openapi.schemas import REF_TEMPLATE, schemas_of
from tests.compatibility.public_output import public_output

REPOSITORY = Path(__file__).parents[2]
ROOTS = ("eventlog", "projections", "core", "http", "deploy")

RENAMING = """
import builtins, json, sys

build_class = builtins.__build_class__

def build_renamed(body, name, *bases, **options):
    if not body.__module__.startswith("slimjobs."):
        return build_class(body, name, *bases, **options)
    built = build_class(body, f"Renamed{name[::-1]}", *bases, **options)
    built.__qualname__ = built.__name__
    return built

builtins.__build_class__ = build_renamed

from pathlib import Path
from slimjobs.eventlog.events.runs import RunEnqueued
from tests.compatibility.public_output import public_output

assert RunEnqueued.__name__.startswith("Renamed")
print(json.dumps(public_output(Path(sys.argv[1]))))
"""


def implicit_tags(source):
    """The lines of structs whose tag msgspec derives from the class name."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.ClassDef) or (isinstance(node, ast.Call) and "defstruct" in ast.unparse(node.func)):
            options = {keyword.arg: keyword.value for keyword in node.keywords}
            is_literal = type(getattr(options.get("tag"), "value", None)) in (str, int)
            if options.keys() & {"tag", "tag_field"} and not is_literal:
                yield node.lineno


@pytest.mark.parametrize(
    ("source", "lines"),
    [
        ("class A(Struct, tag=True): ...", [1]),
        ("class A(Struct, tag=str.lower): ...", [1]),
        ("class A(Struct, tag_field='kind'): ...", [1]),
        ("A = msgspec.defstruct('A', [], tag=True)", [1]),
        ("class A(Struct, tag='A'): ...\nclass B(Struct, tag=1): ...\nclass C(Struct): ...", []),
    ],
)
def test_implicit_tags_are_detected(source, lines):
    assert list(implicit_tags(source)) == lines


def test_struct_tags_are_literals():
    sources = {path: path.read_text() for root in ROOTS for path in (REPOSITORY / root).rglob("*.py")}
    tagged = {path: source for path, source in sources.items() if "tag=" in source or "tag_field=" in source}
    assert tagged
    assert [f"{path}:{line}" for path, source in tagged.items() for line in implicit_tags(source)] == []


def test_event_types_have_distinct_names():
    assert TYPE_NAMES.keys() == set(get_args(Event))
    assert len(set(TYPE_NAMES.values())) == len(TYPE_NAMES)


def test_schema_names_are_distinct_and_used():
    assert len(set(SCHEMA_NAMES.values())) == len(SCHEMA_NAMES)
    assert [name for name in SCHEMA_NAMES.values() if f'"{REF_TEMPLATE}{name}"'.encode() not in document()] == []


def test_schema_without_name_is_rejected():
    with pytest.raises(LookupError, match="add Unlisted to SCHEMA_NAMES"):
        schemas_of([list[msgspec.defstruct("Unlisted", [("number", int)])]])


def test_renaming_every_class_changes_no_output(tmp_path):
    command = [sys.executable, "-c", RENAMING, tmp_path / "renamed"]
    renamed = subprocess.run(command, cwd=REPOSITORY, stdout=subprocess.PIPE, check=True, timeout=60)
    assert json.loads(renamed.stdout) == public_output(tmp_path / "original")
