"""A simulated service with a report for each customer, and the command that makes up for their days."""

import json
from contextlib import ExitStack, contextmanager

from slimjobs.testing import AttemptOutcome, Simulation
from tests.deploy.cli.support.commands import in_process

HOUR = 3600
DAY = 24 * HOUR
PARAMETERS = {"CUSTOMER": {"Shown": True}, "TO": {}}
JOB = {"Command": ["report"], "BackoffLimit": 0, "NumberParallelJob": 20, "Parameters": PARAMETERS}


class Customers:
    """A service that starts on 2030-01-01 at 00:00 UTC, with the job `report`."""

    def __init__(self, simulation, command):
        self.simulation = simulation
        self.client = simulation.client
        self.advance = simulation.advance
        self.command = command

    def subscribe(self, customer, expression="0 6 * * *", to="old", **keys):
        body = {"Schedule": expression, "Parameters": {"CUSTOMER": customer, "TO": to}, **keys}
        return self.client.request("PUT", f"/job-schedules/report/{customer}", body).body["Id"]

    def outage(self, seconds):
        self.simulation.outage(seconds)
        self.advance(600)

    def fail(self, *customers):
        self.simulation.job(
            "report", behaviour=lambda run: AttemptOutcome(exit_code=int(run.parameters["CUSTOMER"] in customers))
        )

    def make_up(self, flags="--yes", last=1, code=0):
        return self.command(f"schedule run report --from 2030-01-01 --to 2030-01-{last:02} {flags}", code=code)

    def states(self, flags="--yes", **keys):
        """The alias, the day and the state of each row."""
        self.printed = self.make_up(f"{flags} --json", **keys)
        rows = map(json.loads, self.printed.out.splitlines())
        return sorted((row["Alias"], row["ScheduledTimestamp"] // 1000 // DAY - 21914, row["State"]) for row in rows)

    def served(self):
        self.advance(600)
        succeeded = (each for each in self.simulation.attempts if each.exit_code == 0 and each.scheduled_at)
        return sorted((each.parameters["CUSTOMER"], each.scheduled_at.day) for each in succeeded)


def configuration(schedules=(), **keys):
    return {"Configurations": {"report": JOB | keys}, "Schedules": {"report": list(schedules)}}


@contextmanager
def starting_services(monkeypatch, capfd):
    with ExitStack() as stack:

        def started(schedules=(), settings=None, **keys):
            tokens = {"ops": "admin", "web": "operate report", "eye": "read"}
            simulation = stack.enter_context(
                Simulation(configuration(schedules, **keys), settings=settings, tokens=tokens)
            )
            monkeypatch.setenv("SLIMJOBS_TOKEN", simulation.tokens["ops"])
            return Customers(simulation, in_process(simulation.url, monkeypatch, capfd))

        yield started
