"""Plays and judges seeds: `python -m tests.simulation.months.run --first 1000 --seeds 20`.

Each seed plays over 40 overlapping `stories` on the users' simulation: healthy work, mishaps and outages, over three
or four months. The `judge` sees only the configuration, the callers' actions and the attempts, and shares no code with
the service. It says whether a job must, may or must not have a fault. The `inspector` compares that with
`/attention`, and repairs with `retry --missing`. `tests.simulation.company` judges which work is listed.
The `recipient` reads a webhook with `Faults`, and `teams` compares those of three teams with it.
None of them reads a sentence of the service.

- Missing work is named daily. So is stopped work, from its own or its blocker's usual time on (`silences`).
- "Resolved" and "Closed" agree with the attempts (`outcomes`).
- Work that succeeds within its usual time plus the grace is in no message (`lateness`).
- The first new failure after a quiet day is sent at once, and each failure is counted once, within a day.
- Skipped times that are under way begin no fault.
- A five-minute job that fails one run in twenty causes at most four messages in any 24 hours. It plays alone.
- Failures that grow are sent within hours, and steady ones cause at most four messages a day over a week (`urgency`).
  `--urgency` plays these cases instead of the stories.

A list in a message names at most ten entries, so checks that depend on a further one are skipped. A violation comes
with the diary of its job. `--stories falls_behind outages` plays only these stories, with the same draws.
`false_faults` measures how often healthy work exceeds its usual time plus the grace.
"""

import argparse
import sys

from tests.simulation.months.facts import DAY
from tests.simulation.months.inspector import Inspector
from tests.simulation.months.stories import all_stories, start_of, stories_of
from tests.simulation.months.teams import WEBHOOKS
from tests.simulation.months.urgency import CASES, played
from tests.simulation.months.verdicts import Fault
from tests.simulation.months.world import World

FLAKY = ("fails_one_in_twenty",)
MAX_FLAKY_MESSAGES = 4


def inspected(seed, only=None):
    """The inspector, after all stories of the seed have ended."""
    world = World(seed, start_of(seed), WEBHOOKS)
    with world.simulation:
        inspector = Inspector(world, seed)
        world.play(stories_of(seed, world, inspector.repair, only), [inspector.watch()], inspector.recipient.read)
        inspector.recipient.finish()
        inspector.compare_teams()
    return inspector


def inspected_flaky_job(seed):
    inspector = inspected(seed, FLAKY)
    inspector.recipient.check_messages_a_day(MAX_FLAKY_MESSAGES)
    return inspector


def share(inspector, fault):
    """The part of all verdicts that are this one."""
    return sum(count for (_, each), count in inspector.verdicts.items() if each is fault) / inspector.verdicts.total()


def _summary(seed, inspector):
    days = (inspector.world.now - start_of(seed)) / DAY
    shares = ", ".join(f"{share(inspector, each):.1%} {each.value}" for each in Fault)
    verdicts = inspector.verdicts.total()
    counts = f"{days:.0f} days, {len(inspector.recipient.receiver.payloads)} messages"
    counts += f" (at most {inspector.recipient.most_messages_a_day()} a day)"
    return f"seed {seed}: {counts}, {verdicts} verdicts on a fault: {shares}"


def _play_urgency(seed):
    """Returns whether a case has failed."""
    has_failed = False
    for case in CASES:
        messages, violations = played(case, seed)
        sys.stdout.write("\n".join([f"seed {seed}: {case.__name__}: {len(messages)} messages", *violations, ""]))
        sys.stdout.flush()
        has_failed |= bool(violations)
    return has_failed


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--first", type=int, default=0)
    parser.add_argument("--seeds", type=int, default=1)
    parser.add_argument("--stories", nargs="+", choices=[each.__name__ for each in all_stories()], metavar="NAME")
    parser.add_argument("--urgency", action="store_true")
    options, has_failed = parser.parse_args(), False
    for seed in range(options.first, options.first + options.seeds):
        if options.urgency:
            has_failed |= _play_urgency(seed)
            continue
        for only in [tuple(options.stories)] if options.stories else [None, FLAKY]:
            inspector = inspected_flaky_job(seed) if only == FLAKY else inspected(seed, only)
            sys.stdout.write("\n".join([_summary(seed, inspector), *inspector.violations.values(), ""]))
            sys.stdout.flush()
            has_failed |= bool(inspector.violations)
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
