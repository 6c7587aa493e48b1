"""A node frees the annotations and docstrings of its modules, and keeps those that are read at run time."""

import subprocess
import sys

import pytest

from tests.support import nodes
from tests.support.builds import CURRENT, Build

LIBRARY = f'''
"""A module."""
import dataclasses, functools
LIMIT: int = 1

def documented(count: int) -> int:
    """{"long " * 100}"""
    return count + LIMIT

@dataclasses.dataclass
class Point:
    """A class."""
    x: int
    def method(self, y: int) -> int: ...
    @property
    def value(self) -> int: ...
    @classmethod
    def of(cls, x: int) -> Point: ...

@functools.singledispatch
def kind(value): return "other"

@kind.register
def _(value: int): return "number"
'''

CHECKS = """
from slimjobs.deploy.lean_modules import strip_later_imports
strip_later_imports()
import library
from slimjobs.core.json.relaxed import ConfigurationProblem

Point = library.Point
for function in (library.documented, Point.method, Point.value.fget, Point.of):
    assert function.__annotations__ == {}, function
for owner in (library, library.documented, Point):
    assert owner.__doc__ == "", owner
assert "long" not in repr(library.documented.__code__.co_consts)
assert library.documented(1) == 2
assert library.kind(1) == "number"
assert Point.__annotations__ == {"x": int}
assert ConfigurationProblem.__doc__
"""


@pytest.mark.slow
def test_module_works_without_its_annotations_and_docstrings(tmp_path):
    (tmp_path / "library.py").write_text(LIBRARY)
    subprocess.run([sys.executable, "-c", CHECKS], cwd=tmp_path, check=True)


@pytest.mark.slow
@pytest.mark.real_start
def test_node_serves_the_same_openapi_document_as_with_whole_modules(tmp_path):
    whole = "from slimjobs.deploy.cli.main import main; main()"
    documents = []
    for build in (CURRENT, Build("whole", (sys.executable, "-c", whole))):
        with nodes.node(tmp_path / build.name, build=build) as node:
            documents.append(node.get("/openapi.json"))
    assert documents[0] == documents[1]
