"""`make mutants`: inserts each fault of the table in turn, and shows which test or seed notices it.

    python -m tests.mutants.run [--check] [--json] [--jobs 1|2] [--seeds N] [NAME ...]      the default is all faults

Prints `NAME: found by TEST in 3.2 s`, `NAME: survived` or `NAME: stale: REASON`. The exit code is 0 only if every fault
was found. All finders run without any fault first, since only a test that passes then can find one. With `--seeds`, the
simulator runs instead of the tests, which shows what it can find. `--check` only looks for stale mutants.
"""

from __future__ import annotations

import argparse
import json
import signal
import sys
import tempfile
import time
from collections.abc import Generator, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import ExitStack, closing
from itertools import chain
from pathlib import Path
from queue import SimpleQueue
from typing import Final, NamedTuple

from tests.mutants.mutant import Mutant
from tests.mutants.table import MUTANTS
from tests.mutants.tree import PROJECT_ROOT, FinderResult, Tree, collect

DEFAULT_JOBS: Final = 2
INTERRUPTED: Final = 130


class MutantResult(NamedTuple):
    """The result for a fault: the test that found it, or none, or the reason why it could not be tried."""

    name: str
    found_by: str
    seconds: float
    error: str = ""

    def __str__(self) -> str:
        if self.error:
            return f"{self.name}: {self.error}"
        found = f"found by {self.found_by} in {self.seconds:.1f} s"
        return f"{self.name}: {found if self.found_by else 'survived'}"


def try_mutant(mutant: Mutant, tree: Tree, seeds: int) -> MutantResult:
    """Insert the fault, and run its finders until one fails."""
    seconds = 0.0
    with tree.faulty(mutant):
        for run in finder_runs(mutant, tree, seeds):
            seconds += run.seconds
            if run.failed or run.broken:
                return MutantResult(mutant.name, run.failed, seconds, run.broken)
    return MutantResult(mutant.name, "", seconds)


def finder_runs(mutant: Mutant, tree: Tree, seeds: int) -> Iterator[FinderResult]:
    """Run the finders of a fault, or this many seeds."""
    if seeds:
        yield tree.simulate(seeds)
    else:
        yield from (tree.run([finder]) for finder in mutant.finders)


def baseline_run(mutants: Sequence[Mutant], tree: Tree, seeds: int) -> FinderResult:
    """Run all finders, or the seeds, without a fault."""
    if seeds:
        return tree.simulate(seeds)
    return tree.run(sorted({finder for mutant in mutants for finder in mutant.finders}))


def results(mutants: Sequence[Mutant], trees: Sequence[Tree], seeds: int) -> Iterator[MutantResult]:
    """The results in the order in which they come. Each tree tries one fault at a time."""
    free: SimpleQueue[Tree] = SimpleQueue()
    for tree in trees:
        free.put(tree)

    def try_in_free_tree(mutant: Mutant) -> MutantResult:
        tree = free.get()
        try:
            return try_mutant(mutant, tree, seeds)
        finally:
            free.put(tree)

    with ThreadPoolExecutor(len(trees)) as pool:
        waiting = [pool.submit(try_in_free_tree, mutant) for mutant in mutants]
        try:
            for done in as_completed(waiting):
                yield done.result()
        except BaseException:  # the pool would wait for running tests
            pool.shutdown(wait=False, cancel_futures=True)
            for tree in trees:
                tree.stop()
            raise


def find_stale(mutants: Sequence[Mutant], source: Path) -> list[MutantResult]:
    """A result for each mutant that no longer fits the code or the tests."""
    tests = collect(source, (finder for mutant in mutants for finder in mutant.finders))
    return [
        MutantResult(mutant.name, "", 0.0, f"stale: {reason}")
        for mutant in mutants
        if (reason := mutant.stale_reason(source, tests))
    ]


def try_all(mutants: Sequence[Mutant], source: Path, jobs: int, seeds: int) -> Generator[MutantResult]:
    """Try these faults in temporary copies of the source. Exits if a finder fails without any fault."""
    if not mutants:
        return
    with ExitStack() as cleanup:
        trees = []
        for _ in range(min(jobs, len(mutants))):
            folder = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="mutants-", ignore_cleanup_errors=True))
            trees.append(Tree(source, Path(folder)))
            cleanup.callback(trees[-1].stop)
        progress(f"running the finders of {len(mutants)} mutants without any fault ...")
        baseline = baseline_run(mutants, trees[0], seeds)
        if baseline.broken:
            raise SystemExit(f"without any fault: {baseline.broken}")
        if baseline.failed:
            raise SystemExit(f"{baseline.failed} does not pass without any fault: it can find none")
        for count, result in enumerate(results(mutants, trees, seeds), 1):
            yield result
            progress(f"{count} of {len(mutants)}")


def chosen(names: Sequence[str], table: Sequence[Mutant]) -> Sequence[Mutant]:
    """The faults with these names, or all if there are none."""
    known = {mutant.name: mutant for mutant in table}
    if unknown := sorted(set(names) - known.keys()):
        raise SystemExit(f"no fault is called {', '.join(map(repr, unknown))}; see tests/mutants")
    return [known[name] for name in names] or table


def progress(message: str) -> None:
    sys.stderr.write(f"{message}\n")
    sys.stderr.flush()


def report(results: Iterable[MutantResult], *, as_json: bool) -> bool:
    """Print the results as they come, or as one document at the end. Returns whether all faults were found."""
    reported = []
    for result in results:
        reported.append(result)
        if not as_json:
            sys.stdout.write(f"{result}\n")
            sys.stdout.flush()
    if as_json:
        sys.stdout.write(json.dumps([result._asdict() for result in reported], indent=2) + "\n")
    return all(result.found_by for result in reported)


def main(arguments: Sequence[str], table: Sequence[Mutant] = MUTANTS, source: Path = PROJECT_ROOT) -> int:
    parser = argparse.ArgumentParser(prog="tests.mutants.run", description="Which test notices which deliberate fault.")
    parser.add_argument("names", nargs="*", metavar="NAME", help="faults to try; all without one")
    parser.add_argument("--check", action="store_true", help="only report stale mutants; run no test")
    parser.add_argument("--json", action="store_true", help="print one document at the end")
    parser.add_argument(
        "--jobs", type=int, default=DEFAULT_JOBS, choices=range(1, DEFAULT_JOBS + 1), help="how many at once"
    )
    parser.add_argument("--seeds", type=int, default=0, help="run this many seeds of the simulator instead of tests")
    options = parser.parse_args(arguments)
    mutants = chosen(options.names, table)
    began = time.monotonic()
    stale = find_stale(mutants, source)
    stale_names = {result.name for result in stale}
    current = [mutant for mutant in mutants if mutant.name not in stale_names]
    with closing(try_all([] if options.check else current, source, options.jobs, options.seeds)) as tried:
        all_found = report(chain(stale, tried), as_json=options.json)
    progress(f"{len(mutants)} mutants, {len(stale)} stale, {time.monotonic() - began:.0f} s")
    return 0 if all_found else 1


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that SIGTERM leaves nothing behind either
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        progress("interrupted")
        sys.exit(INTERRUPTED)
