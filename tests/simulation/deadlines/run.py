"""Plays and judges months with deadlines: `python -m tests.simulation.deadlines.run --first 1000 --seeds 10`.

Three teams run chains of jobs with `DoneBy` (`stories`). The `judge` knows only the attempts and what people did. It
checks that every miss is a fault with a message within two minutes, and that work which is on time is no fault.
`months.teams` checks what each team's webhook hears. None of them reads a sentence of the service.

It also prints how many `early_warnings` were right, wrong and lacking. `--verbose` lists the wrong and lacking ones.
"""

import argparse
import sys
from collections import Counter
from random import Random

from tests.simulation.deadlines import early_warnings
from tests.simulation.deadlines.facts import key_of
from tests.simulation.deadlines.judge import pieces_of, wrong_looks, wrong_messages
from tests.simulation.deadlines.stories import DAYS, stories_of, world_of
from tests.simulation.months.facts import DAY, HOUR, MINUTE, text
from tests.simulation.months.teams import EVERYTHING, entries_of, wrong_hearing

WARNING_KIND = "DeadlineAtRisk"


class Record:
    """All that the judges need of one seed."""

    def __init__(self, seed, days=DAYS):
        self.world = world = world_of(seed, days)
        self.looks = []
        with world.simulation:
            world.play(stories_of(seed, world), [self._look(Random(seed))])
            world.advance(2 * HOUR)
            self.attempts, self.messages = world.simulation.attempts, world.simulation.notifications
            self.pieces = list(pieces_of(world))

    def _look(self, random):
        while True:
            faults = [each.raw for each in self.world.admin.attention() if each.is_fault and each.kind == "WorkLate"]
            self.looks.append((self.world.now, faults))
            yield random.uniform(10 * MINUTE, 6 * HOUR)

    def _by_job(self):
        for job in (each for each in self.world.jobs.values() if each.done_by):
            yield job.name, [each for each in self.pieces if each.job is job]

    def _entries(self, webhook, job, kind):
        entries = entries_of(self.messages, webhook)
        return [each for each in entries if (each.entry["Job"], each.entry["Kind"]) == (job, kind)]

    def violations(self):
        """Each as the name of its job or webhook, the rule, the time and a detail."""
        for job, pieces in self._by_job():
            looks = [(at, [each for each in faults if each["Job"] == job]) for at, faults in self.looks]
            yield from ((job, *each) for each in wrong_looks(pieces, looks))
            for webhook in (EVERYTHING, job.partition("-")[0]):
                late = [each for each in self._entries(webhook, job, "WorkLate") if each.list != "Notices"]
                for rule, at, detail in wrong_messages(pieces, late, self.world.facts):
                    yield job, rule, at, f"{webhook}: {detail}"
        yield from wrong_hearing(self.messages, self.world.job_facts(), self.world.facts)

    def warnings(self):
        """Each as its job's name, its kind, its time and its pieces."""
        for job, pieces in self._by_job():
            warnings = self._entries(EVERYTHING, job, WARNING_KIND)
            yield from ((job, *each) for each in early_warnings.rated(pieces, warnings))

    def diary(self, name, at):
        """What has happened to the job's chain in the two days before."""
        world = self.world
        names = {each.name for each in world.first_of[world.jobs[name]].chain()} if name in world.jobs else set()
        lines = [(time, f"{job or ''} {what}") for time, job, what in world.diary if job in {None, *names}]
        for each in (each for each in self.attempts if each.job in names):
            work, due = key_of(each)
            end = each.finished_at and f"{each.finished_at:%d %H:%M:%S}"
            line = f"{each.job} runs {work} {text(due) if due else ''} until {end}: {each.exit_code}"
            lines.append((each.started_at.timestamp(), line))
        for time, list_name, entry in entries_of(self.messages, EVERYTHING):
            if entry["Job"] in names:
                lines.append((time, f"SENT {list_name}: {entry['Key']} {entry.get('Outcome', '')}"))
        return [f"  {text(time)} {line}" for time, line in sorted(lines) if at - 2 * DAY < time < at + HOUR][-40:]

    def report(self):
        """The first violation of each job and rule, with a diary."""
        first = {}
        for name, rule, at, detail in self.violations():
            first.setdefault((name, rule), (at, detail))
        return [
            "\n".join([f"{text(at)} {name}: {rule}: {detail}", *self.diary(name, at)])
            for (name, rule), (at, detail) in first.items()
        ]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--first", type=int, default=0)
    parser.add_argument("--seeds", type=int, default=1)
    parser.add_argument("--verbose", action="store_true")
    options, has_failed, warnings = parser.parse_args(), False, Counter()
    for seed in range(options.first, options.first + options.seeds):
        record = Record(seed)
        violations, rated = record.report(), list(record.warnings())
        warnings.update((name, kind) for name, kind, _, _ in rated)
        missed = sum(each.is_missed for each in record.pieces)
        kinds = early_warnings.summary(Counter(kind for _, kind, _, _ in rated))
        lines = [f"seed {seed}: {missed} of {len(record.pieces)} deadlines were missed. Early warnings: {kinds}"]
        for name, kind, at, pieces in rated:
            if options.verbose and kind != "right":
                lines += [f"{text(at)} {name}: {kind}: {list(map(str, pieces))}", *record.diary(name, at)[-8:]]
        sys.stdout.write("\n".join([*lines, *violations, ""]))
        sys.stdout.flush()
        has_failed |= bool(violations)
    for job in [*sorted({name for name, _ in warnings}), None]:
        kinds = Counter(kind for name, kind in warnings.elements() if job in (name, None))
        sys.stdout.write(f"early warnings of {job or 'all jobs'}: {early_warnings.summary(kinds)}\n")
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
