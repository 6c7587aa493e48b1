"""Test jobs and applications against the real service in virtual time. No command is ever started.

    with Simulation("jobs/", start="2027-03-27T12:00Z") as simulation:
        simulation.job("import", takes=timedelta(minutes=40), exit_codes=[1, 1, 0])
        simulation.advance(timedelta(days=1))
        [report] = simulation.client.runs(job="report")

The service runs in a child process, so this works with any test runner and any event loop.
"""

from slimjobs.deploy.simulation.messages import Attempt, MissedDeadline, SentNotification, SimulationError
from slimjobs.testing.behaviours import AttemptOutcome
from slimjobs.testing.simulation import Simulation

__all__ = ["Attempt", "AttemptOutcome", "MissedDeadline", "SentNotification", "Simulation", "SimulationError"]
