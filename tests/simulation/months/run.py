"""Plays and judges seeds: `python -m tests.simulation.months.run --first 1000 --seeds 20`."""

import argparse
import sys

from tests.simulation.months.facts import DAY
from tests.simulation.months.inspector import Inspector
from tests.simulation.months.judge import Fault
from tests.simulation.months.stories import all_stories, start_of, stories_of
from tests.simulation.months.world import World


def inspected(seed, only=None):
    """The inspector, after all stories of the seed have ended."""
    world = World(seed, start_of(seed))
    with world.simulation:
        inspector = Inspector(world, seed)
        world.play(stories_of(seed, world, inspector.repair, only), [inspector.watch()], inspector.recipient.read)
        inspector.recipient.finish()
    return inspector


def share(inspector, fault):
    """The part of all verdicts that are this one."""
    return sum(count for (_, each), count in inspector.verdicts.items() if each is fault) / inspector.verdicts.total()


def _summary(seed, inspector):
    days = (inspector.world.now - start_of(seed)) / DAY
    shares = ", ".join(f"{share(inspector, each):.1%} {each.value}" for each in Fault)
    verdicts, remedies = inspector.verdicts.total(), inspector.remedies.total()
    counts = f"{days:.0f} days, {remedies} remedies, {len(inspector.recipient.receiver.payloads)} messages"
    return f"seed {seed}: {counts}, {verdicts} verdicts on a fault: {shares}"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=0)
    parser.add_argument("--seeds", type=int, default=1)
    parser.add_argument("--stories", nargs="+", choices=[each.__name__ for each in all_stories()], metavar="NAME")
    options, has_failed = parser.parse_args(), False
    for seed in range(options.first, options.first + options.seeds):
        inspector = inspected(seed, options.stories)
        sys.stdout.write("\n".join([_summary(seed, inspector), *inspector.violations.values(), ""]))
        sys.stdout.flush()
        has_failed |= bool(inspector.violations)
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
