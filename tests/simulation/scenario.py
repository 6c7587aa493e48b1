"""The input and the result of one simulation. Both are plain data, so that they can pass between processes."""

from __future__ import annotations

import msgspec

ELECTION_SECONDS = (1, 5, 5, 10)
SECONDS = 600


class Scenario(msgspec.Struct, frozen=True):
    """A seed, and how much of it is played.

    `seconds`: for how long faults occur, in simulated time. `faults`: the only ones that are injected; None for all
    that the seed draws. `calls`: how many callers come; None for no limit. `runner`: the module that plays it.
    """

    seed: int
    seconds: int = SECONDS
    faults: tuple[str, ...] | None = None
    calls: int | None = None
    runner: str = "tests.simulation.run"
    nodes: int | None = None
    """The size of the cluster; None for the size that the seed draws."""

    @property
    def command(self) -> str:
        words = [f"python -m {self.runner} --seeds 1", f"--first {self.seed}", f"--seconds {self.seconds}"]
        if self.nodes is not None:
            words.append(f"--nodes {self.nodes}")
        if self.faults is not None:
            words.append(f"--faults '{','.join(self.faults)}'")
        if self.calls is not None:
            words.append(f"--calls {self.calls}")
        return " ".join(words)


class ScenarioResult(msgspec.Struct, frozen=True):
    """The result of a scenario. `failure` is empty if all was well, and `event_lines` is there only after a failure.

    `seconds` is processor time. `faults` counts the injected faults by kind, `fault_counts` their effects, and `checks`
    how often each invariant was checked.
    """

    scenario: Scenario
    trace: str
    simulated_seconds: float
    seconds: float
    nodes: int
    entries: int
    calls: int
    faults: dict[str, int]
    fault_counts: dict[str, int]
    checks: dict[str, int]
    failure: str = ""
    event_lines: tuple[str, ...] = ()
