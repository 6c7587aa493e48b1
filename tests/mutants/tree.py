"""A copy of the source tree, in which a fault is inserted while tests run. The working tree is never changed."""

from __future__ import annotations

import importlib.util
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, NamedTuple

from tests.mutants.mutant import Mutant

PROJECT_ROOT: Final = Path(__file__).parents[2]
ROOTS: Final = ("eventlog", "projections", "core", "http", "deploy")
COPIED: Final = (*ROOTS, "tests", "pyproject.toml")
LEFT_OUT: Final = shutil.ignore_patterns("__pycache__", ".*", "mutants")

BOUND_SECONDS: Final = 600.0
"""A finder that takes longer is stopped. That does not count as finding the fault, since the machine may be slow."""
SEED_SECONDS: Final = 20.0

PASSED, FAILED, NO_TESTS = 0, 1, 5
FAILED_TEST: Final = re.compile(r"^(?:FAILED|ERROR) (tests/.+?)(?: - .*)?$", re.MULTILINE)
FAILED_SEED: Final = re.compile(r'"failed":\["[^"]*--first (\d+)')

OPTIONS: Final = ("-x", "-q", "--no-header", "--tb=no", "-rfE", "-p", "no:cacheprovider", "--hypothesis-seed=0")


class FinderResult(NamedTuple):
    """The result of some tests. `failed`: the first that failed, or empty. `broken`: why they could not run."""

    failed: str
    seconds: float
    broken: str = ""


def collect(tree: Path, finders: Iterable[str]) -> set[str]:
    """The tests in the files of these finders, each with and without its parameters, as finders name them."""
    files = {Path("tests", finder.partition("::")[0]) for finder in finders}
    existing = sorted(str(file) for file in files if (tree / file).is_file())
    if not existing:
        return set()
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", "-p", "no:cacheprovider", *existing]
    listing = subprocess.run(command, cwd=tree, capture_output=True, text=True, check=False)
    if listing.returncode not in (PASSED, NO_TESTS):
        raise SystemExit(f"pytest cannot collect the tests:\n{listing.stdout[-2000:]}{listing.stderr[-2000:]}")
    tests = {line.removeprefix("tests/") for line in listing.stdout.splitlines() if line.startswith("tests/")}
    return tests | {test.partition("[")[0] for test in tests}


class Tree:
    """A copy of the tree, in which one process runs at a time. `stop` ends it, and prevents later ones."""

    def __init__(self, original: Path, folder: Path) -> None:
        self._folder = folder
        self._running: subprocess.Popen[str] | None = None
        self._is_stopped = False
        for name in COPIED:
            source, copy = original / name, folder / name
            if source.is_dir():
                shutil.copytree(source, copy, ignore=LEFT_OUT)
            else:
                shutil.copy2(source, copy)

    @contextmanager
    def faulty(self, mutant: Mutant) -> Iterator[None]:
        """Insert this fault during the block."""
        path = mutant.path(self._folder)
        original = path.read_text(encoding="utf-8")
        _write(path, mutant.applied(original))
        try:
            yield
        finally:
            _write(path, original)

    def run(self, finders: Sequence[str]) -> FinderResult:
        """Run these tests until one fails, or until the timeout."""
        arguments = [str(Path("tests", finder)) for finder in finders]
        return self._run(["pytest", *OPTIONS, *arguments], BOUND_SECONDS * len(finders), arguments[0])

    def simulate(self, seeds: int) -> FinderResult:
        """Run this many seeds of the simulator until one fails, or until the timeout."""
        arguments = ["--seeds", str(seeds), "--processes", "1", "--minimise-seconds", "0", "--json"]
        return self._run(["tests.simulation.run", *arguments], BOUND_SECONDS + SEED_SECONDS * seeds, "a seed")

    def _run(self, module: Sequence[str], bound_seconds: float, what: str) -> FinderResult:
        paths = [str(self._folder), *(str(self._folder / root) for root in ROOTS)]
        environment = {**os.environ, "PYTHONPATH": os.pathsep.join(paths), "PYTHONHASHSEED": "0"}
        began = time.monotonic()
        if self._is_stopped:
            return FinderResult("", 0.0, "stopped")
        with subprocess.Popen(
            [sys.executable, "-m", *module],
            cwd=self._folder,
            env=environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        ) as self._running:
            try:
                output = self._running.communicate(timeout=bound_seconds)[0]
            except subprocess.TimeoutExpired:
                return FinderResult("", time.monotonic() - began, f"{what} timed out after {bound_seconds:.0f} s")
            finally:
                self._kill()
        return _parse_result(self._running.returncode, output, time.monotonic() - began)

    def stop(self) -> None:
        """End the running process, and start no more."""
        self._is_stopped = True
        self._kill()

    def _kill(self) -> None:
        """Kill the process with everything that it started. They are a process group."""
        if self._running is not None:
            with suppress(ProcessLookupError):
                os.killpg(self._running.pid, signal.SIGKILL)


def _parse_result(code: int, output: str, seconds: float) -> FinderResult:
    if code == PASSED:
        return FinderResult("", seconds)
    if code == FAILED and (test := FAILED_TEST.search(output)) is not None:
        return FinderResult(test[1], seconds)
    if code == FAILED and (seed := FAILED_SEED.search(output)) is not None:
        return FinderResult(f"seed {seed[1]}", seconds)
    return FinderResult("", seconds, f"ended with {code}: {output.strip()[-600:]}")


# Python recognises an outdated compiled file only by the time (in seconds) and the size of its source. A fault may
# change neither, so the compiled file is deleted.
def _write(path: Path, source: str) -> None:
    path.write_text(source, encoding="utf-8")
    Path(importlib.util.cache_from_source(str(path))).unlink(missing_ok=True)
