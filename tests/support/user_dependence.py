"""A pytest plugin for `.ci/fast-tests`. After a run as an ordinary user, it lists the tests that root must run too.

These are the skipped tests, and those that mention something from which root is exempt. A test that expects a refusal,
for example, has to take a permission away first. The fixtures, helpers and constants of its own file count too.
"""

import ast
import re
from collections.abc import Iterator
from functools import cache
from itertools import chain
from pathlib import Path
from typing import Final

import pytest

DIFFERS_FOR_ROOT: Final = re.compile(
    r"chmod|chown|\b0o[0-7]|umask|Permission denied|not permitted|PermissionError|RLIMIT_NPROC"
    r"|gete?[ug]id|getuser|set(?:re|res|e)?uid|setpriv"
)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--list-for-root", type=Path, metavar="FILE", help="write the tests that root must run too")


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    if hasattr(config, "workerinput"):  # a worker of pytest-xdist knows only its own tests
        return
    tests = set()
    for report in chain.from_iterable(terminalreporter.stats.values()):
        if isinstance(report, pytest.CollectReport) and report.skipped:
            tests.add(report.nodeid)
        elif isinstance(report, pytest.TestReport):
            file, name, *_ = report.nodeid.partition("[")[0].split("::")
            if report.skipped or name in _affected_names(config.rootpath / file):
                tests.add(f"{file}::{name}")
    config.getoption("--list-for-root").write_text("".join(f"{each}\n" for each in sorted(tests)))


@cache
def _affected_names(file: Path) -> set[str]:
    """The top-level names whose definitions match, or use such a name. An automatic fixture affects all of them."""
    source = file.read_text(encoding="utf-8")
    if not DIFFERS_FOR_ROOT.search(source):
        return set()
    texts = dict(_definitions(source))
    affected = {name for name, text in texts.items() if DIFFERS_FOR_ROOT.search(text)}
    while users := {name for name in texts.keys() - affected if affected & set(re.findall(r"\w+", texts[name]))}:
        affected |= users
    if any("autouse" in texts[name] for name in affected):
        return set(texts)
    return affected


def _definitions(source: str) -> Iterator[tuple[str, str]]:
    """Each top-level name, with the text of the statement that defines it."""
    lines = source.split("\n")
    for statement in ast.parse(source).body:
        first = min(each.lineno for each in (statement, *getattr(statement, "decorator_list", ())))
        text = "\n".join(lines[first - 1 : statement.end_lineno])
        if isinstance(statement, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            yield statement.name, text
        else:
            for node in ast.walk(statement):
                if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
                    yield node.id, text
