"""`slimjobs cluster delete-jobs`: removes what a lost cluster has left in a shared runner.

No cluster stops the objects of another, which may still be alive. So the operator does, as with kubectl on Kubernetes.
"""

from __future__ import annotations

import click
import trio

from slimjobs.core import ports
from slimjobs.core.configuration.settings.setting_types import RunnerAddress
from slimjobs.core.orchestrators.shared import RemoteRunner, open_remote
from slimjobs.deploy.cli.arguments.options import load_settings
from slimjobs.deploy.exits import CommandError, ExitCode


@click.command("delete-jobs")
@click.argument("cluster")
@click.option("--runner", metavar="SlimFaas__Runner", help="The address of the shared runner.")
def delete_jobs(cluster: str, runner: str | None) -> None:
    """Stop the processes or containers that a former CLUSTER has left in a shared runner, and delete their output.

    'slimjobs cluster recover' and 'slimjobs status' show the id of that cluster. Each process keeps its slot until it
    has ended.
    """
    address = load_settings({"runner": runner}, is_node=False).runner
    if address is None:
        raise CommandError(
            ExitCode.USAGE,
            "give the address of the shared runner with --runner.",
            f"On Kubernetes, use: kubectl delete jobs -l slimfaas-cluster={cluster}",
        )
    if (error := trio.run(_delete_jobs, address, cluster)) is not None:
        raise error


# Errors are returned, since the nursery of `open_remote` would wrap them in a group.
async def _delete_jobs(address: RunnerAddress, cluster: str) -> CommandError | None:
    async with open_remote(address) as runner:
        listed = await _list_jobs(runner)
        if isinstance(listed, ports.Unobserved):
            return CommandError(ExitCode.FAILED, listed.detail)
        jobs = [job for job in listed.jobs if job.cluster == cluster]
        if not jobs:
            return CommandError(ExitCode.FAILED, f"the runner has no job of the cluster '{cluster}'")
        for job in jobs:
            outcome = await runner.carry_out(ports.Delete(job.run, job.name, job.uid))
            if isinstance(outcome, ports.Unavailable | ports.Rejected):
                return CommandError(ExitCode.FAILED, f"{job.name} may not be deleted: {outcome.detail}; try again")
            click.echo(f"{job.name} deleted")
    return None


async def _list_jobs(runner: RemoteRunner) -> ports.Listed | ports.Unobserved:
    """All objects of the runner, or why they cannot be listed."""
    observations = runner.observe()
    while True:
        observed = await anext(observations)
        if isinstance(observed, ports.Listed) or (isinstance(observed, ports.Unobserved) and observed.detail):
            return observed
