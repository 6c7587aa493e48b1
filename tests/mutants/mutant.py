"""A mutant: one deliberate fault, the place in the code where it is inserted, and the tests that must notice it.

A mutant quotes code and names tests, so a refactoring can make it stale. Only `make mutants` checks that.
"""

from __future__ import annotations

import ast
from collections.abc import Collection
from pathlib import Path
from typing import NamedTuple


class Mutant(NamedTuple):
    """A fault by name, with arguments for pytest (below tests/) as its `finders`, cheapest first.

    `file` begins with its import root. A seed of a simulation is a test like any other:
    `core/machine/test_cluster_chaos.py::...[7]` is seed 7.
    """

    name: str
    file: str
    text: str
    replacement: str
    finders: tuple[str, ...]

    def path(self, tree: Path) -> Path:
        package = self.file.partition("/")[0]
        root = "deploy" if package == "client" else package
        return tree / root / "slimjobs" / self.file

    def applied(self, source: str) -> str:
        return source.replace(self.text, self.replacement)

    def _code(self, source: str) -> str:
        return ast.dump(ast.parse(source)) if self.file.endswith(".py") else source

    def stale_reason(self, tree: Path, tests: Collection[str]) -> str:
        """Why the mutant no longer fits this tree, which has these tests. Empty if it fits."""
        if not self.path(tree).is_file():
            return f"{self.file} does not exist"
        source = self.path(tree).read_text(encoding="utf-8")
        if (count := source.count(self.text)) != 1:
            return f"its text occurs {count} times in {self.file}, not once"
        try:
            if self._code(self.applied(source)) == self._code(source):
                return f"its replacement changes no code in {self.file}"
        except SyntaxError as error:
            return f"its replacement leaves a syntax error in {self.file}: {error.msg}"
        if not self.finders:
            return "it names no test"
        if missing := [finder for finder in self.finders if finder not in tests]:
            return f"pytest does not collect {', '.join(missing)}"
        return ""
