"""A lost log: the simulated cluster is founded beside the Jobs that its predecessor and its neighbours have left."""

from __future__ import annotations

from functools import partial
from random import Random
from typing import TYPE_CHECKING, Final

from slimjobs.core.ports import Phase
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events.runs import RunId, job_object_name
from tests.simulation.checkers.invariants import Invariant
from tests.simulation.engine.orchestrator import FINAL
from tests.simulation.server import INSTALLATION, LONG_AGO_MS, is_active

if TYPE_CHECKING:
    from tests.simulation.simulation import Simulation

CLUSTERS: Final = {"predecessor": INSTALLATION, "unlabelled": "", "neighbour": "another-installation"}


def leave_jobs(simulation: Simulation, random: Random) -> None:
    """Before the first node starts: Jobs of each cluster that run, never started, or ended recently or long ago."""
    server, world = simulation.server, simulation.world
    for cluster, installation in CLUSTERS.items():
        for _ in range(random.randint(3, 8)):
            phase = random.choice([Phase.RUNNING, Phase.RUNNING, Phase.SUSPENDED, Phase.SUCCEEDED, Phase.FAILED])
            ended_at_ms = random.choice([LONG_AGO_MS, _now_ms(simulation)]) if phase in FINAL else None
            name, run = random.choice(list(simulation.definitions)), RunId(random.randbytes(10))
            server.left_behind[job_object_name(name, run)] = name
            job = server.add_foreign(name, run, cluster, phase, installation=installation, ended_at_ms=ended_at_ms)
            server.foreign.add(job.uid)
            if phase is Phase.RUNNING:
                seconds = random.randint(1, simulation.scenario.seconds + 20)
                world.timeline.after(seconds * SECOND, partial(_finish, simulation, job.name))
    world.record_line("the log is lost; Jobs left behind:", len(server.left_behind))


def delete_left_job(simulation: Simulation) -> None:
    """An operator deletes one of those Jobs."""
    if names := [name for name in simulation.server.left_behind if name in simulation.server.objects]:
        name = simulation.random.choice(names)
        simulation.world.record_line(name, "of another cluster is deleted")
        simulation.world.vanish(name)


def _finish(simulation: Simulation, name: str) -> None:
    if name in simulation.server.objects:
        simulation.world.record_line(name, "of another cluster ends")
        simulation.server.finish_foreign(name, _now_ms(simulation))
        simulation.world.orchestrator_changed()


def _now_ms(simulation: Simulation) -> int:
    return next(iter(simulation.world.hosts.values())).clock.now(simulation.world.timeline.now_ns).wall_ms


def unsettled_foreign_jobs(simulation: Simulation) -> list[str]:
    """What is still missing after the faults: TTLs of long-finished Jobs, and a true report in the log."""
    server, state = simulation.server, simulation.world.consistency.state
    server.checked.count(Invariant.PREDECESSOR)
    jobs = [job for job in server.objects.values() if job.uid in server.foreign]
    pending = [
        f"{job.name} of the predecessor never expires"
        for job in jobs
        if job.installation == INSTALLATION and job.ended_at_ms == LONG_AGO_MS and job.ttl_seconds is None
    ]
    expected = set()
    for cluster in {job.cluster for job in jobs} - {"neighbour"}:
        own = [job for job in jobs if job.cluster == cluster]
        expected.add((cluster, cluster == "predecessor", len(own), sum(map(is_active, own))))
    reported = {(row.cluster, row.predecessor, row.jobs, row.running) for row in state.foreign_clusters}
    if reported != expected:
        pending.append(f"{sorted(reported)} are reported instead of {sorted(expected)}")
    return pending
