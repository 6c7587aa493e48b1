"""A search for `CUSTOMER=1` also finds the customer 17, so a bulk action does not take it unseen."""

from slimjobs.testing import Simulation
from tests.deploy.cli.support.commands import slimjobs_in_process


def test_search_for_an_assignment_cancels_nothing_unseen():
    jobs = {"Configurations": {"bill": {"Command": ["true"], "Parameters": {"CUSTOMER": {}}}}}
    with Simulation(jobs) as simulation:

        def slimjobs(*arguments):
            return slimjobs_in_process(*arguments, SLIMJOBS_URL=simulation.url)

        assert slimjobs("queue", "pause", "bill").returncode == 0
        for customer in (1, 17):
            assert slimjobs("run", "--param", f"CUSTOMER={customer}", "bill").returncode == 0
        refused = slimjobs("cancel", "--job", "bill", "--search", "CUSTOMER=1", "--yes")
        assert refused.returncode == 2
        assert "--param NAME=VALUE" in refused.stderr
        assert slimjobs("cancel", "--job", "bill", "--dry-run").stdout == "2 runs would be cancelled\n"
