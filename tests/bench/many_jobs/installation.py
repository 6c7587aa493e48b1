"""A configuration with many scheduled jobs, and a node that has run it for a day."""

import json
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from slimjobs.core.machine.attention.early_warning.estimates import MIN_SUCCESSES
from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.schedules import ScheduleFired
from tests.bench.many_jobs.meter import Meter
from tests.e2e.dashboard.support.past import DAY, HOUR, MINUTE, SECOND, START_MS, made_up_past, node_at
from tests.support.clocks import MovableClock
from tests.support.mock_server import MockHandler, MockServer
from tests.support.nodes import Node

POOLS = 10
FAILING_EVERY = 5
FORECAST_EVERY = 50
"""So many jobs have one with a deadline and enough successes for an early warning."""
DUE_MS = START_MS + 55 * MINUTE
"""All schedules fire at 15:00."""
DEADLINE_MS = DUE_MS + 10 * MINUTE


class Receiver(MockHandler):
    """Accepts every alert."""

    def do_POST(self):
        self.read_body()
        self.respond(204)


def job_name(number):
    return f"job-{number}"


def configuration(count, webhook_url):
    """Of every ten jobs, two fail, one has a follow-up, and two have a deadline. Half of the jobs are in pools."""
    jobs = {}
    for number in range(count):
        job = {"Command": ["false"] if number % FAILING_EVERY == 0 else ["sleep", "1"], "BackoffLimit": 0}
        if number % 2:
            job["Pool"] = f"pool-{number // 2 % POOLS}"
        if number % 10 == 3:
            job["OnSuccess"] = [job_name(number + 1)]
        if number % 5 == 4:
            job["DoneBy"] = "15:10"
        jobs[job_name(number)] = job
    jobs[job_name(1)] |= {"Hook": {}, "NumberParallelJob": 2}
    return {
        "Configurations": jobs,
        "Schedules": {name: [{"Schedule": "0 15 * * *"}] for name in jobs},
        "Pools": {"all": {"Slots": 4}} | {f"pool-{number}": {"Slots": 2} for number in range(POOLS)},
        "Webhooks": {"ops": {"Url": webhook_url, "Faults": True}},
    }


@dataclass
class Installation:
    node: Node
    meter: Meter
    clock: MovableClock
    file: Path
    failed_runs: list[str]
    """Yesterday's. The first is of `job-0`, the second of `job-5`."""

    def change_configuration(self):
        """Change one job in the file."""
        document = json.loads(self.file.read_text())
        document["Configurations"][job_name(2)]["Description"] = "changed"
        (new := self.file.with_suffix(".new")).write_text(json.dumps(document))
        new.replace(self.file)


def _add_run(past, number):
    job = job_name(number)
    [schedule] = past.state.schedules.of(job)
    run = past.random.randbytes(runs.RUN_ID_BYTES)
    due = schedule.next_due
    enqueued = runs.RunEnqueued(run, job, past.state.current[job], Overrides(), scheduled_at=due)
    actor = Actor(ActorKind.SCHEDULE, schedule=schedule.schedule, instant=due)
    past.add(due, enqueued, ScheduleFired(schedule.schedule, due, run, due + DAY), actor=actor)
    start = due + number * 100
    past.add(start, runs.RunAdmitted(run), runs.RunBound(run, run.hex()), runs.AttemptStarted(run, 1, start))
    fails = number % FAILING_EVERY == 0
    outcome = runs.RunFailed(run, "BackoffLimitExceeded", "attempt 1 failed") if fails else runs.RunSucceeded(run)
    end = start + 300
    output = [runs.OutputKept(run, job, 1, b"ERROR: deadlock detected\n")] if fails else []
    past.add(end, runs.AttemptEnded(run, 1, end, int(fails), ""), *output, outcome, runs.RunsExpired((run,)))
    return runs.run_id_text(run)


@contextmanager
def installation(directory, count):
    """One node, at 14:05. Each job has run once, yesterday."""
    with MockServer(Receiver).running() as receiver:
        document = configuration(count, receiver.url)
        with made_up_past(directory, document, DUE_MS - DAY - HOUR) as past:
            for number in range(4, count, FORECAST_EVERY):
                for minute in range(MIN_SUCCESSES):
                    past.run(
                        job_name(number),
                        DUE_MS - DAY - HOUR + (1 + minute) * MINUTE,
                        None,
                        Actor(ActorKind.INTERNAL),
                        SECOND,
                    )
            ids = [_add_run(past, number) for number in range(count)]
        clock = MovableClock(directory)
        clock.set(START_MS / SECOND)
        node = node_at(directory, document, START_MS, **clock.environment)
        meter = Meter(node, directory)
        with node:
            node.ready(900).settle(900)
            yield Installation(node, meter, clock, directory / "jobs.json", ids[::FAILING_EVERY])
