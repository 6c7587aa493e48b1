"""A pytest plugin for `.ci/fast-tests`. After a run as an ordinary user, it lists the files that root must run too.

These are the files with a skipped test, and those that mention something from which root is exempt. A test that
expects a refusal, for example, has to take a permission away first.
"""

import re
from itertools import chain
from pathlib import Path
from typing import Final

import pytest

DIFFERS_FOR_ROOT: Final = re.compile(
    r"chmod|chown|\b0o[0-7]|umask|Permission denied|not permitted|PermissionError|RLIMIT_NPROC"
    r"|gete?[ug]id|getuser|set(?:re|res|e)?uid|setpriv"
)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--list-for-root", type=Path, metavar="FILE", help="write the files that root must run too")


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    if hasattr(config, "workerinput"):  # a worker of pytest-xdist knows only its own tests
        return
    reports = [
        each
        for each in chain.from_iterable(terminalreporter.stats.values())
        if isinstance(each, pytest.TestReport | pytest.CollectReport)
    ]
    files = {each.fspath for each in reports if each.skipped}
    for file in {each.fspath for each in reports}:
        path = config.rootpath / file
        if path.is_file() and DIFFERS_FOR_ROOT.search(path.read_text(encoding="utf-8")):
            files.add(file)
    config.getoption("--list-for-root").write_text("".join(f"{each}\n" for each in sorted(files)))
