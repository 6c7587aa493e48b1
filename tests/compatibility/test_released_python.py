"""The Python names that the last release documents keep their bases, members and parameters.

Its `python.json` lists them by module. A parameter is `[name, kind, has_default]`.
"""

import importlib
import inspect
from contextlib import nullcontext
from typing import get_args, get_type_hints, is_typeddict

import pytest

from slimjobs.testing import Simulation
from tests.compatibility.intended_breaks import assert_only_intended
from tests.compatibility.releases import LAST_RELEASE


def parameters(function):
    """The parameters in the form of `python.json`. `**options: Unpack[Options]` counts as the keys of `Options`."""
    found = []
    for each in inspect.signature(function).parameters.values():
        if each.kind is each.VAR_KEYWORD:
            [options] = get_args(get_type_hints(function)[each.name])
            found += [[key, "KEYWORD_ONLY", key in options.__optional_keys__] for key in get_type_hints(options)]
        elif each.name != "self":
            found.append([each.name, each.kind.name, each.default is not each.empty])
    return found


def accepts_released_calls(released, function):
    """Whether the old parameters keep their names, kinds, positions and defaults, and new ones are optional."""
    current = parameters(function)
    by_name = {name: (kind, has_default) for name, kind, has_default in current}
    for position, (name, kind, had_default) in enumerate(released):
        if by_name.pop(name, None) not in {(kind, had_default), (kind, True)}:
            return False
        if kind != "KEYWORD_ONLY" and current[position][0] != name:
            return False
    return all(has_default for _, has_default in by_name.values())


def lost_attributes(kind, released):
    if not released["attributes"]:
        return []
    examples = {"status": 404, "problem": {}, "raw": {}, "is_write": True, "configuration": {}}
    required = [name for name, _, has_default in parameters(kind) if not has_default]
    instance = kind(**{name: examples.get(name, "text") for name in required})
    with instance if isinstance(instance, Simulation) else nullcontext():
        return [name for name in released["attributes"] if not hasattr(instance, name)]


def breaks(name, kind, released):
    """Yields the name of each part of this class that breaks a program, and the reason."""
    assert released.keys() <= {"bases", "members", "parameters", "attributes", "awaited"}, "no test checks this key"
    if kind is None:
        yield name, "is gone"
        return
    bases = {base.__name__ for base in getattr(kind, "__mro__", ())}
    if "OSError" in bases:
        bases |= {"EnvironmentError", "IOError"}  # its aliases
    if not bases.issuperset(released["bases"]):
        yield name, "has lost a base"
    if released["parameters"] is not None and not accepts_released_calls(released["parameters"], kind):
        yield name, "refuses a released call"

    present = get_type_hints(kind) if is_typeddict(kind) else dir(kind)
    for member, listed in released["members"].items():
        value = getattr(kind, member, None)
        was_awaited = member in released.get("awaited", ())
        if member not in present:
            yield f"{name}.{member}", "is gone"
        elif listed is not None and not accepts_released_calls(listed, value):
            yield f"{name}.{member}", "refuses a released call"
        elif not member.startswith("__") and inspect.iscoroutinefunction(value) != was_awaited:
            yield f"{name}.{member}", "changed between blocking and async"
    for attribute in lost_attributes(kind, released):
        yield f"{name}.{attribute}", "is gone"


def test_documented_names_keep_their_forms():
    found = {}
    for module, names in LAST_RELEASE.python_names.items():
        for name, released in names.items():
            found.update(breaks(f"{module}.{name}", getattr(importlib.import_module(module), name, None), released))
    assert_only_intended("python", found)


class Example:
    def __init__(self, url):
        self.url = url

    def wait(self, run, *, timeout=None): ...


URL = ["url", "POSITIONAL_OR_KEYWORD", False]
RUN = ["run", "POSITIONAL_OR_KEYWORD", False]
EXAMPLE = {"bases": [], "parameters": [URL], "members": {"wait": [RUN]}, "attributes": ["url"]}


@pytest.mark.parametrize(
    ("released", "broken"),
    [
        ({}, []),
        ({"bases": ["Exception"]}, ["Example"]),
        ({"parameters": []}, ["Example"]),
        ({"members": {"cancel": None}}, ["Example.cancel"]),
        ({"members": {"wait": [URL]}}, ["Example.wait"]),
        ({"members": {"wait": [["run", "POSITIONAL_OR_KEYWORD", True]]}}, ["Example.wait"]),
        ({"awaited": ["wait"]}, ["Example.wait"]),
        ({"attributes": ["token"]}, ["Example.token"]),
    ],
)
def test_comparison_names_what_is_broken(released, broken):
    assert [name for name, _ in breaks("Example", Example, EXAMPLE | released)] == broken
