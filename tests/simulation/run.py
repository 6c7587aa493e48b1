"""`make sim`: runs seeds until one fails, reduces that one and prints its timeline, then a table of what was run.

    python -m tests.simulation.run --seeds 100 --first 1 [--seconds 600] [--nodes 1] [--faults crash,cut] [--calls 40]

Exit code 0 if every seed passed, 1 if one failed, 130 if it was interrupted.
"""

from __future__ import annotations

import argparse
import gc
import multiprocessing
import signal
import sys
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from time import monotonic
from typing import Final, NamedTuple, NoReturn

import msgspec

from tests.simulation.faults import NAMES
from tests.simulation.minimise import minimised
from tests.simulation.scenario import SECONDS, Scenario, ScenarioResult
from tests.simulation.simulation import NODES, play

PROCESSES = 2
SEEDS_PER_PROCESS = 100
"""A worker process is replaced after this many seeds, since each leaves a big reference cycle."""

REPORTED_LINES = 60
SECONDS_BETWEEN_LINES = 15


class Tier(NamedTuple):
    """A kind of simulation: the module that runs it, what plays a scenario, its default duration, and its faults."""

    runner: str
    play: Callable[[Scenario], ScenarioResult]
    seconds: int
    faults: Sequence[str]
    nodes: Sequence[int] = ()
    """The choices for `--nodes`. A tier with a fixed cluster has no such option."""


MACHINES: Final = Tier("tests.simulation.run", play, SECONDS, NAMES, sorted(set(NODES)))


def main(arguments: Sequence[str] | None = None, tier: Tier = MACHINES) -> int:
    """Run what the command line asks for. Returns the exit code."""
    options = parser(tier).parse_args(arguments)
    faults = tuple(options.faults.split(",")) if options.faults is not None else None
    scenarios = [
        Scenario(seed, options.seconds, faults, options.calls, tier.runner, options.nodes)
        for seed in range(options.first, options.first + options.seeds)
    ]
    summary = Summary()
    try:
        for result in played(scenarios, options.processes, tier.play):
            summary.add(result)
            summary.show_progress(len(scenarios))
            if result.failure:
                report_failure(result, options.minimise_seconds, tier.play)
                break
    except KeyboardInterrupt:
        print_progress("\ninterrupted")
        sys.stdout.write(summary.text(as_json=options.json) + "\n")
        return 130
    sys.stdout.write(summary.text(as_json=options.json) + "\n")
    return 1 if summary.failed else 0


def parser(tier: Tier) -> argparse.ArgumentParser:
    known = argparse.ArgumentParser(prog=f"python -m {tier.runner}", description="Run seeds of the simulator.")
    fault_names = partial(_fault_names, tier.faults)
    known.add_argument("--seeds", type=int, default=100, help="how many (default: %(default)s)")
    known.add_argument("--first", type=int, default=0, help="the first seed (default: %(default)s)")
    known.add_argument("--seconds", type=int, default=tier.seconds, help="simulated seconds with faults")
    known.set_defaults(nodes=None)
    if tier.nodes:
        known.add_argument("--nodes", type=int, choices=tier.nodes, help="size of the cluster (default: by the seed)")
    known.add_argument("--faults", type=fault_names, help="inject only these faults (comma-separated)")
    known.add_argument("--calls", type=int, help="number of requests (default: unlimited)")
    known.add_argument("--processes", type=int, default=PROCESSES, help="run so many at once (default: %(default)s)")
    known.add_argument("--minimise-seconds", type=float, default=60.0, help="time limit for minimising a failure")
    known.add_argument("--json", action="store_true", help="the summary as JSON, with every seed's trace")
    return known


def _fault_names(known: Sequence[str], text: str) -> str:
    """Returns the text if it names existing faults, separated by commas."""
    unknown = [name for name in text.split(",") if name and name not in known]
    if unknown:
        raise argparse.ArgumentTypeError(f"there is no fault {', '.join(unknown)}; there are: {', '.join(known)}")
    return text


def played(
    scenarios: Sequence[Scenario], processes: int, play: Callable[[Scenario], ScenarioResult]
) -> Iterator[ScenarioResult]:
    """Play all scenarios, and yield the results in order. With one process, they run in this one."""
    play_alone = partial(_play_alone, play)
    if processes == 1:
        yield from map(play_alone, scenarios)
        return
    context = multiprocessing.get_context("spawn")
    with context.Pool(processes, _ignore_interrupts, maxtasksperchild=SEEDS_PER_PROCESS) as pool:
        yield from pool.imap(play_alone, scenarios)


def _play_alone(play: Callable[[Scenario], ScenarioResult], scenario: Scenario) -> ScenarioResult:
    """Play a scenario, and free its world."""
    result = play(scenario)
    gc.collect()
    return result


def _ignore_interrupts() -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)


class Summary:
    """The totals of all seeds so far."""

    def __init__(self) -> None:
        self.traces: dict[int, str] = {}
        self.failed: list[str] = []
        self._began = monotonic()
        self._next_progress_at = 0.0
        self._simulated_seconds = self._cpu_seconds = 0.0
        self._counts: dict[str, Counter[str]] = {"world": Counter(), "fault": Counter(), "effect": Counter()}
        self._counts["invariant"] = Counter()

    def add(self, result: ScenarioResult) -> None:
        self.traces[result.scenario.seed] = result.trace
        self._simulated_seconds += result.simulated_seconds
        self._cpu_seconds += result.seconds
        self._counts["world"].update(
            {f"{result.nodes} nodes": 1, "log entries": result.entries, "callers": result.calls}
        )
        self._counts["fault"].update(result.faults)
        self._counts["effect"].update(result.fault_counts)
        self._counts["invariant"].update(result.checks)
        if result.failure:
            self.failed.append(result.scenario.command)

    def show_progress(self, of: int) -> None:
        """Show the progress: on a terminal in one line that is overwritten, elsewhere in a new line now and then."""
        done, passed = len(self.traces), monotonic() - self._began
        line = f"{done}/{of} seeds, {self._simulated_seconds / 3600:.1f} simulated hours, {done / passed:.2f} seeds/s"
        if sys.stderr.isatty():
            print_progress(f"\r{line}", end="\n" if done == of else "")
        elif done == of or passed >= self._next_progress_at:
            self._next_progress_at = passed + SECONDS_BETWEEN_LINES
            print_progress(line)

    def text(self, *, as_json: bool) -> str:
        return msgspec.json.encode(self._everything()).decode() if as_json else "\n".join(self._lines())

    def _everything(self) -> dict[str, object]:
        return {
            "seeds": len(self.traces),
            "failed": self.failed,
            "simulated_seconds": self._simulated_seconds,
            "cpu_seconds": self._cpu_seconds,
            "seconds": monotonic() - self._began,
            "traces": self.traces,
            **{kind: dict(sorted(counts.items())) for kind, counts in self._counts.items()},
        }

    def _lines(self) -> Iterator[str]:
        yield f"{'seeds':<12}{len(self.traces)}, {len(self.failed)} failed"
        yield f"{'simulated':<12}{self._simulated_seconds / 3600:.1f} hours"
        yield f"{'took':<12}{monotonic() - self._began:.0f} s, {self._cpu_seconds:.0f} s of CPU time"
        for kind, counts in self._counts.items():
            for name, count in sorted(counts.items()):
                yield f"{kind:<12}{count:>12,}  {name}"


def print_progress(text: str, end: str = "\n") -> None:
    """Write to stderr at once."""
    sys.stderr.write(text + end)
    sys.stderr.flush()


def report_failure(result: ScenarioResult, minimise_seconds: float, play: Callable[[Scenario], ScenarioResult]) -> None:
    """Report a failure, reduce it while there is time, and print its timeline and the commands that repeat it."""
    print_progress(f"\nseed {result.scenario.seed} fails: {result.failure}")
    print_progress(f"to repeat it: {result.scenario.command}")
    smaller = minimised(result, minimise_seconds, play)
    print_progress(f"\ntimeline ({smaller.failure}):")
    print_progress("\n".join(smaller.event_lines[-REPORTED_LINES:]))
    print_progress(f"\nminimised, to repeat it: {smaller.scenario.command}")


def command(tier: Tier = MACHINES) -> NoReturn:
    """Run the command line, and exit. SIGTERM interrupts as ctrl-C does."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    sys.exit(main(tier=tier))


if __name__ == "__main__":
    command()
