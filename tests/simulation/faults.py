"""All faults of the simulation, one row each: its name, its rate relative to the others, and its kind of disk.

To add one, write a function that does it to a `Simulation` and lets it end with `simulation.later`, and add a row. A
fault that has nothing to act on records no line, and is not counted.
"""

from __future__ import annotations

import enum
from collections.abc import Callable
from functools import partial
from random import Random
from typing import TYPE_CHECKING, Final

import msgspec

from slimjobs.core.machine.cluster.messages import ForwardedResponse
from slimjobs.core.machine.inputs import HandOver, ProblemsReported
from slimjobs.core.ports import Outcome, Phase, Rejected, Unavailable
from slimjobs.deploy.simulation.timeline import MILLISECOND
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.runs import job_object_name
from slimjobs.eventlog.raft import Index, NodeId, Raft, Role, Term
from slimjobs.eventlog.storage.segments import segment_names
from slimjobs.eventlog.storage.snapshots import snapshot_indices, snapshot_name
from tests.simulation.checkers.expiry_checker import TIMES_TO_LIVE
from tests.simulation.cron_jobs import NAMES as CRON_JOBS
from tests.simulation.engine import chaos, disk_chaos
from tests.simulation.engine.cluster_world import Host
from tests.simulation.engine.network import HEALTHY
from tests.simulation.engine.world import definition
from tests.simulation.groups import with_groups
from tests.simulation.notifications import break_receiver
from tests.simulation.predecessor import delete_left_job, leave_jobs
from tests.simulation.queue_operator import with_follow_ups
from tests.simulation.small_disks import small_disk
from tests.simulation.worlds import DEPENDENCIES, SCALING, SERVICES

if TYPE_CHECKING:
    from tests.simulation.simulation import Simulation

SECTOR: Final = 512


class Disks(enum.Enum):
    """The disks on which a fault can occur: simulated in memory, or the real storage on simulated files."""

    ANY = enum.auto()
    IN_MEMORY = enum.auto()
    STORED = enum.auto()


class Fault(msgspec.Struct, frozen=True):
    """A row of `TABLE`. `prepare` is the part of the fault that happens before the first node starts."""

    name: str
    inject: Callable[[Simulation], None]
    rate: float
    disks: Disks = Disks.ANY
    prepare: Callable[[Simulation, Random], None] | None = None


# Network --------------------------------------------------------------------------------------------------------------


def degrade_network(simulation: Simulation, **conditions: object) -> None:
    """Change the network's `conditions` for a while."""
    network = simulation.world.network
    network.conditions = msgspec.structs.replace(network.conditions, **conditions)
    simulation.world.record_line("network conditions:", network.conditions)
    healthy = {name: getattr(HEALTHY, name) for name in conditions}
    simulation.later((500, 20_000), partial(restore_network, simulation, healthy))


def restore_network(simulation: Simulation, healthy: dict[str, object]) -> None:
    network = simulation.world.network
    network.conditions = msgspec.structs.replace(network.conditions, **healthy)


def lose_messages(simulation: Simulation) -> None:
    degrade_network(simulation, lost=simulation.random.choice([0.02, 0.2, 0.5]))


def lose_forwarded_responses(simulation: Simulation) -> None:
    """For a while, half of the leader's responses to followers are lost. These then forward their requests again."""
    network, random = simulation.world.network, simulation.random
    if len(simulation.names) > 1:
        network.loses = lambda message: isinstance(message, ForwardedResponse) and random.random() < 0.5
        simulation.world.record_line("forwarded responses are lost")
        simulation.later((5000, 30_000), partial(keep_all_messages, simulation))


def keep_all_messages(simulation: Simulation) -> None:
    simulation.world.network.loses = lambda message: False


def duplicate_messages(simulation: Simulation) -> None:
    degrade_network(simulation, duplicated=simulation.random.choice([0.1, 0.5]))


def delay_messages(simulation: Simulation) -> None:
    max_ms = simulation.random.choice([20, 200, 1000])
    late = simulation.random.choice([0.0, 0.01])
    degrade_network(simulation, latency_ns=(50_000, max_ms * MILLISECOND), late=late)


def reorder_messages(simulation: Simulation) -> None:
    degrade_network(simulation, in_order=False, latency_ns=(50_000, 20 * MILLISECOND))


def cut_one_way(simulation: Simulation) -> None:
    """Cut one direction of one link."""
    if len(simulation.names) > 1:
        near, far = simulation.random.sample(simulation.names, 2)
        simulation.world.network.sever(near, far)
        simulation.world.record_line("cut:", near, "->", far)
        simulation.later((100, 15_000), simulation.world.network.heal)


def partition(simulation: Simulation) -> None:
    """Split the cluster into two parts."""
    if len(simulation.names) > 1:
        shuffled = simulation.random.sample(simulation.names, len(simulation.names))
        size = simulation.random.randint(1, len(shuffled) - 1)
        simulation.world.network.split(set(shuffled[:size]), set(shuffled[size:]))
        simulation.world.record_line("cut:", *shuffled[:size], "|", *shuffled[size:])
        simulation.later((100, 20_000), simulation.world.network.heal)


# Processes and clocks -------------------------------------------------------------------------------------------------


def crash_all(simulation: Simulation) -> None:
    """All nodes lose power at once."""
    for host in simulation.world.hosts.values():
        if host.process is not None:
            simulation.world.crash(host.name, simulation.random.randrange(4), simulation.random.randrange(6))
            simulation.later((10, 4000), partial(simulation.boot, host.name))


def upgrade(simulation: Simulation) -> None:
    """Restart the nodes one by one with a new version, which may know more events and have other definitions."""
    simulation.version += 1
    level = simulation.random.choice([0, 0, 1])
    for number, name in enumerate(simulation.names):
        delay_ms = 4000 * number
        simulation.later((delay_ms + 1, delay_ms + 2000), partial(upgrade_one, simulation, name, level))
    simulation.world.record_line("all are upgraded to version", simulation.version)


def upgrade_one(simulation: Simulation, name: str, more_levels: int) -> None:
    host = simulation.world.hosts[name]
    known = host.settings.event_level
    host.settings = msgspec.structs.replace(
        host.settings, version=str(simulation.version), event_level=known + more_levels
    )
    if host.process is not None:
        chaos.end(simulation, host, host.generation)
    elif host.stopped_as_too_old:
        simulation.later((10, 3000), partial(simulation.boot, name))
    if simulation.random.random() < 0.3:
        reload(simulation)


def scale_down(simulation: Simulation) -> None:
    """Scale the cluster down for a while. The last nodes end, and come back with the disks that they had."""
    names = simulation.names
    if not simulation.can_lose_disk:
        return
    count = simulation.random.randint(1, len(names) - 1)
    simulation.world.record_line("there are to be", count, "nodes")
    simulation.expect_nodes(count)
    for name in names[count:]:
        host = simulation.world.hosts[name]
        simulation.world.deliver(name, HandOver())
        simulation.later((0, 3000), partial(simulation.stop, host, host.generation))
    simulation.later((3000, 60_000), partial(scale_up, simulation))


def scale_up(simulation: Simulation) -> None:
    simulation.world.record_line("all nodes are to be there")
    simulation.expect_nodes(len(simulation.names))
    for name in simulation.names:
        simulation.later((0, 3000), partial(simulation.boot, name))


def drift(simulation: Simulation) -> None:
    """From now on a node's clock runs too fast or too slow."""
    host = simulation.world.hosts[simulation.random.choice(simulation.names)]
    ppm = simulation.random.choice([0, 500, -500, 20_000, -20_000])
    host.clock.drift(ppm, simulation.world.timeline.now_ns)
    simulation.world.record_line("the clock of", host.name, "goes", ppm, "ppm too fast")


def put_clocks_ahead(simulation: Simulation) -> None:
    simulation.clock_operator.jump()


# Disks ----------------------------------------------------------------------------------------------------------------


def roll_back(simulation: Simulation) -> None:
    """Copy a node's directory, and later replace the directory with that copy."""
    if (host := simulation.any_live()) is not None:
        simulation.world.record_line("the directory of", host.name, "is copied")
        end = partial(stop_for_rollback, simulation, host, host.disk.node, host.disk.copied())
        simulation.later((1000, 60_000), end)


def stop_for_rollback(simulation: Simulation, host: Host, node: NodeId, restore_copy: Callable[[], None]) -> None:
    if simulation.faults_active and simulation.can_lose_disk and host.awake and host.disk.node == node:
        term, last_index = host.raft.term, host.raft.last_index
        simulation.stop(host, host.generation)
        simulation.later((4000, 8000), partial(restart_from_copy, simulation, host, restore_copy, term, last_index))


# What the copy lacks cannot be restored. So it is used only if all others have committed everything that the node may
# have acknowledged, and none is a candidate in a term in which it may have voted.
def restart_from_copy(
    simulation: Simulation, host: Host, restore_copy: Callable[[], None], term: Term, last_index: Index
) -> None:
    if host.process is not None:
        return
    others = [each for each in simulation.world.hosts.values() if each is not host]
    least = max(last_index, simulation.world.consistency.last_index)
    if all(each.awake and has_reached(each.raft, term, least) for each in others):
        simulation.world.record_line(host.name, "comes back with the copy of its directory")
        restore_copy()
        host.served_index = Index(0)
        simulation.catching_up[host.name] = least
    simulation.boot(host.name)


def has_reached(raft: Raft, term: Term, index: Index) -> bool:
    """Whether this node has committed and synced all up to the index, has reached the term, and is no candidate."""
    return min(raft.commit, raft.log.persisted) >= index and raft.term >= term and raft.role is not Role.CANDIDATE


def misdirect(simulation: Simulation) -> None:
    """Stop a node, and replace a sector of its files with another sector, or with zeros."""
    if not simulation.can_lose_disk or (host := simulation.any_live()) is None:
        return
    disk_chaos.stored(simulation).stop(host.name)
    stopped = disk_chaos.disk(simulation, host)
    files = stopped.files
    names = [*segment_names(files), *(snapshot_name(index) for index in snapshot_indices(files))]
    contents = {name: files.contents(name) for name in names}
    sectors = [(name, at) for name in names for at in range(0, len(contents[name].rstrip(b"\0")), SECTOR)]
    if sectors:
        (name, at), (other, from_) = simulation.random.choice(sectors), simulation.random.choice(sectors)
        wrong = simulation.random.choice([contents[other][from_ : from_ + SECTOR], bytes(SECTOR)])
        content = contents[name][:at] + wrong + contents[name][at + len(wrong) :]
        corrupted = files.copy()
        corrupted.replace(name, content[: len(contents[name])])
        if not disk_chaos.looks_like_torn_write(stopped, corrupted):
            simulation.world.record_line("of", host.name, "a sector of", name, "at", at, "is not what was written")
            files.replace(name, content[: len(contents[name])])
    simulation.later((10, 3000), partial(simulation.boot, host.name))


# Requests to the orchestrator -----------------------------------------------------------------------------------------


def refuse(simulation: Simulation, *refusals: Outcome) -> None:
    """Give these outcomes to a share of the requests for a while."""
    world = simulation.world
    world.effects_refused, world.refusals = simulation.random.choice([0.1, 0.5, 1.0]), refusals
    world.record_line("the orchestrator responds", *refusals, "to", world.effects_refused)
    simulation.later((1000, 30_000), partial(setattr, world, "effects_refused", 0.0))


def quota(simulation: Simulation) -> None:
    refuse(simulation, Unavailable("403"))


def throttle(simulation: Simulation) -> None:
    refuse(simulation, Unavailable("429"))


def server_errors(simulation: Simulation) -> None:
    refuse(simulation, Unavailable("500"), Unavailable("409"))


def reject(simulation: Simulation) -> None:
    """An admission webhook rejects everything, or the API server finds it malformed."""
    refuse(simulation, Rejected("400"), Rejected("422"))


def api_down(simulation: Simulation) -> None:
    """Every request fails, and no watch reports anything."""
    world = simulation.world
    refuse(simulation, Unavailable("nothing"))
    world.effects_refused = 1.0
    for name in simulation.names:
        simulation.server.silent.add(name)
        world.lose_watch(name)
    simulation.later((1000, 40_000), partial(api_up, simulation))


def api_up(simulation: Simulation) -> None:
    simulation.world.effects_refused = 0.0
    simulation.server.silent.clear()
    simulation.world.orchestrator_changed()


def api_slow(simulation: Simulation) -> None:
    world = simulation.world
    slowest_ms = simulation.random.choice([300, 3000, 15_000])
    world.effect_delay_ns = (MILLISECOND, slowest_ms * MILLISECOND)
    world.record_line("the orchestrator is slow, up to", slowest_ms, "ms")
    simulation.later((1000, 30_000), partial(setattr, world, "effect_delay_ns", (MILLISECOND, 20 * MILLISECOND)))


def lose_responses(simulation: Simulation) -> None:
    """Requests are carried out, but their responses are lost."""
    simulation.world.effects_lost = simulation.random.choice([0.2, 1.0])
    simulation.world.record_line("responses of the orchestrator are lost:", simulation.world.effects_lost)
    simulation.later((500, 20_000), partial(setattr, simulation.world, "effects_lost", 0.0))


def delay_requests(simulation: Simulation) -> None:
    simulation.world.effects_late = simulation.random.choice([0.1, 0.5])
    simulation.world.record_line("requests are late:", simulation.world.effects_late)
    simulation.later((500, 20_000), partial(setattr, simulation.world, "effects_late", 0.0))


def hold_requests(simulation: Simulation) -> None:
    """Requests arrive minutes later and in any order, possibly after a change of leader or a deletion."""
    world = simulation.world
    world.holds = simulation.random.choice([0.1, 0.5])
    world.record_line("requests are held back:", world.holds)
    simulation.later((500, 10_000), partial(setattr, world, "holds", 0.0))
    simulation.later((10_000, 200_000), world.release_held)


# Watches and objects --------------------------------------------------------------------------------------------------


def end_watch(simulation: Simulation) -> None:
    """A watch ends (410, or a lost connection), and a new list follows."""
    name = simulation.random.choice(simulation.names)
    if name in simulation.server.watches:
        simulation.world.record_line("the watch of", name, "ends")
        simulation.world.lose_watch(name)


def stall_watch(simulation: Simulation) -> None:
    name = simulation.random.choice(simulation.names)
    simulation.world.record_line("the watch of", name, "stalls")
    simulation.server.silent.add(name)
    simulation.later((1000, 30_000), partial(unstall_watch, simulation, name))


def unstall_watch(simulation: Simulation, name: str) -> None:
    simulation.server.silent.discard(name)
    simulation.world.orchestrator_changed()


def skip_versions(simulation: Simulation) -> None:
    """Watches stall, then continue with only the latest version of each object."""
    for name in simulation.names:
        if name in simulation.server.watches:
            simulation.world.record_line("the watch of", name, "skips versions")
            simulation.server.silent.add(name)
            simulation.later((500, 10_000), partial(resume_later, simulation, name))


def resume_later(simulation: Simulation, name: str) -> None:
    missed = simulation.server.skip(name)
    simulation.world.fault_counts["versions that a watch skipped"] += missed
    unstall_watch(simulation, name)


def delete_job(simulation: Simulation) -> None:
    if own := simulation.own_objects():
        name = simulation.random.choice(own)
        simulation.world.record_line(name, "is deleted by hand")
        simulation.server.delete_by_hand(name)
        simulation.world.orchestrator_changed()


def vanish_job(simulation: Simulation) -> None:
    """A Job disappears at once, with everything that ran for it."""
    if own := simulation.own_objects():
        name = simulation.random.choice(own)
        simulation.world.record_line(name, "vanishes")
        simulation.world.vanish(name)


def take_names(simulation: Simulation) -> None:
    """Another cluster creates Jobs under names that runs of ours need."""
    state = simulation.world.consistency.state
    runs = [*state.queued, *state.active]
    for run in simulation.random.sample(runs, min(2, len(runs))):
        job = simulation.world.consistency.log_checker.enqueued[run].job
        if simulation.server.take_name(job_object_name(job, run), run):
            simulation.world.record_line("another cluster takes the name of", run.hex())
    simulation.world.orchestrator_changed()
    simulation.later((5000, 60_000), partial(remove_foreign_jobs, simulation))


def remove_foreign_jobs(simulation: Simulation) -> None:
    simulation.server.remove_foreign_jobs()
    simulation.world.orchestrator_changed()


def hang(simulation: Simulation) -> None:
    """A running object does not end for a while."""
    active = [name for name in simulation.own_objects() if simulation.server.objects[name].phase is Phase.RUNNING]
    if active:
        name = simulation.random.choice(active)
        simulation.world.record_line(name, "hangs")
        simulation.server.hanging.add(name)
        simulation.later((5000, 60_000), partial(unhang, simulation, name))


def unhang(simulation: Simulation, name: str) -> None:
    simulation.server.hanging.discard(name)
    simulation.world.orchestrator_changed()


def fail_pods(simulation: Simulation) -> None:
    """Attempts fail and are retried, or are lost with their nodes, or their images cannot be pulled."""
    server, random = simulation.server, simulation.random
    server.retries, server.lost_pods, server.image_failures = (random.choice([0.0, 0.3, 0.7]) for _ in range(3))
    simulation.world.record_line(
        "pods fail:", server.retries, "are lost:", server.lost_pods, "no image:", server.image_failures
    )
    simulation.later((1000, 30_000), partial(stop_failing_pods, simulation))


def gate_pods(simulation: Simulation, random: Random) -> None:
    """Most nodes get `GatePods`, so that a change of leader can switch it on or off."""
    for host in simulation.world.hosts.values():
        host.settings = msgspec.structs.replace(host.settings, gate_pods=random.random() < 0.7)


def duplicate_pods(simulation: Simulation) -> None:
    """The Job controller gets no response to some of its creations, and repeats them."""
    simulation.server.duplicates = simulation.random.choice([0.0, 0.3, 0.7])
    simulation.world.record_line("pods are created twice:", simulation.server.duplicates)


def evict_pods(simulation: Simulation) -> None:
    """Running pods are evicted, and the kubelet reports other stops after their runs have ended."""
    simulation.server.evictions = simulation.random.choice([0.0, 0.3, 0.7])
    simulation.world.record_line("pods are evicted:", simulation.server.evictions)


def stop_failing_pods(simulation: Simulation) -> None:
    simulation.server.retries = simulation.server.lost_pods = simulation.server.image_failures = 0.0


# Services, configuration and callers ----------------------------------------------------------------------------------


def flap(simulation: Simulation) -> None:
    """A service that runs depend on is not ready for a while."""
    services, name = simulation.world.discovery, simulation.random.choice(list(SERVICES))
    if name in services.services and services.services[name].ready:
        simulation.world.record_line(name, "is not ready")
        services.change(name, ready=False, reason="no endpoint is ready")
        simulation.world.discovery_changed()
        simulation.later((100, 30_000), partial(restore_service, simulation, name))


def restore_service(simulation: Simulation, name: str) -> None:
    """Make a service ready again if it is scaled up, or create it again if it was removed."""
    services = simulation.world.discovery
    if name not in services.services:
        simulation.world.record_line(name, "is there again")
        services.put(name, scaling=SCALING.get(name), depends_on=SERVICES[name])
    elif (service := services.services[name]).replicas and not service.ready:
        simulation.world.record_line(name, "is ready again")
        services.change(name, ready=True, reason="")
    simulation.world.discovery_changed()


def remove_service(simulation: Simulation) -> None:
    """Remove a service that runs depend on, and create it again later."""
    services, name = simulation.world.discovery, simulation.random.choice(list(SERVICES))
    if name in services.services:
        simulation.world.record_line(name, "is removed")
        services.vanish(name)
        simulation.world.discovery_changed()
        simulation.later((100, 60_000), partial(restore_service, simulation, name))


def scale_by_hand(simulation: Simulation) -> None:
    """An autoscaler or a person scales a service that the cluster scales too."""
    services, name = simulation.world.discovery, simulation.random.choice(list(SCALING))
    if name in services.services:
        replicas = simulation.random.randint(0, 3)
        simulation.world.record_line(name, "is scaled by hand to", replicas)
        services.change(name, replicas=replicas, ready=False, reason="scaled by hand")
        simulation.world.discovery_changed()


def change_cron_job(simulation: Simulation) -> None:
    """Apply, change, break or remove an annotated CronJob."""
    random, cron_jobs = simulation.random, simulation.cron_jobs
    name, roll = random.choice(CRON_JOBS), random.random()
    if roll < 0.2:
        cron_jobs.remove(name)
        simulation.world.record_line("the CronJob", name, "is removed")
    elif roll < 0.4:
        cron_jobs.apply_invalid(name)
        simulation.world.record_line("the CronJob", name, "is broken")
    else:
        depends_on = random.choice([(), (), DEPENDENCIES[:1], DEPENDENCIES])
        applied = cron_jobs.apply(random, name, depends_on, scheduled=simulation.has_schedules)
        simulation.world.orchestrator.allow(name, applied.number_parallel_job)
        simulation.world.record_line("the CronJob", name, "is applied with a cap of", applied.number_parallel_job)
    simulation.world.discovery_changed()


def fail_cron_job_watch(simulation: Simulation) -> None:
    """A node's watch on CronJobs fails, or it loses the right to see them for a moment."""
    name = simulation.random.choice(simulation.names)
    if name in simulation.world.discovery.events:
        simulation.world.record_line(name, "loses its watch on CronJobs")
        simulation.world.discovery.fail_cron_job_watch(name)
        simulation.world.discovery_changed()


def fail_service_watch(simulation: Simulation) -> None:
    """A node's watch on services fails."""
    name = simulation.random.choice(simulation.names)
    if name in simulation.world.discovery.events:
        simulation.world.record_line(name, "loses its watch on services")
        simulation.world.discovery.fail_watches(name)
        simulation.world.discovery_changed()


def reload(simulation: Simulation) -> None:
    """The configuration is read again, with other caps, limits and dependencies."""
    random = simulation.random
    definitions: dict[str, Definition] = {
        name: msgspec.structs.replace(
            definition(random.randint(1, 4), random.choice(TIMES_TO_LIVE)),
            max_queued_jobs=random.choice([None, None, 5, 50]),
            notify=simulation.receivers.notify,
            expect_success_seconds=simulation.receivers.draw_expected_seconds(),
            depends_on=random.choice([(), (), DEPENDENCIES[:1], DEPENDENCIES]),
        )
        for name in simulation.definitions
    }
    caps = {name: each.number_parallel_job for name, each in definitions.items()}
    simulation.world.record_line("the configuration is read again:", caps)
    definitions = simulation.requeues.with_policies(definitions)
    definitions = with_follow_ups(simulation.scenario.seed, definitions, simulation.world.timeline.now_ns)
    simulation.world.reload(with_groups(simulation.scenario.seed, definitions, simulation.world.timeline.now_ns))


def break_configuration(simulation: Simulation) -> None:
    """The configuration cannot be read for a while. What is in force stays."""
    for name in simulation.names:
        simulation.world.deliver(name, ProblemsReported("configuration", ("it is not YAML",)))
        simulation.later((1000, 20_000), partial(simulation.world.deliver, name, ProblemsReported("configuration", ())))
    simulation.world.record_line("the configuration cannot be read")


def repeat_calls(simulation: Simulation) -> None:
    """An impatient caller repeats its last trigger at every node, with the same key or with none."""
    trigger = simulation.repeated_trigger()
    if trigger is not None:
        for host in simulation.world.live:
            simulation.world.call(host.name, simulation.with_new_ids(trigger))


def abandon_calls(simulation: Simulation) -> None:
    """Half of the waiting callers give up."""
    for token in list(simulation.world.clients.waiting):
        if simulation.random.random() < 0.5 and not simulation.is_configuration(token):
            simulation.world.abandon(token)


def storm(simulation: Simulation) -> None:
    simulation.world.record_line("a storm of callers")
    for number in range(simulation.random.choice([10, 40])):
        simulation.world.timeline.after(number * 5 * MILLISECOND, simulation.call_once)


TABLE: Final = (
    Fault("crash", chaos.crash, 4, Disks.IN_MEMORY),
    Fault("crash-all", crash_all, 1, Disks.IN_MEMORY),
    Fault("wipe", chaos.wipe, 1),
    Fault("pause", chaos.suspend, 2),
    Fault("restart", chaos.restart_gracefully, 2),
    Fault("upgrade", upgrade, 0.5),
    Fault("scale", scale_down, 1),
    Fault("transfer", chaos.transfer, 2),
    Fault("remove", chaos.remove, 0.5, Disks.IN_MEMORY),
    Fault("return-removed", chaos.return_removed, 2, Disks.IN_MEMORY),
    Fault("clock-step", chaos.clock, 1),
    Fault("clock-drift", drift, 1),
    Fault("clock-ahead", put_clocks_ahead, 1),
    Fault("lose-messages", lose_messages, 2),
    Fault("duplicate-messages", duplicate_messages, 1),
    Fault("delay-messages", delay_messages, 2),
    Fault("reorder-messages", reorder_messages, 1),
    Fault("cut", chaos.cut, 2),
    Fault("cut-one-way", cut_one_way, 2),
    Fault("partition", partition, 2),
    Fault("slow-disk", chaos.slow_disk, 2, Disks.IN_MEMORY),
    Fault("full-disk", chaos.full_disk, 1, Disks.IN_MEMORY),
    Fault("power-loss", disk_chaos.power_loss, 4, Disks.STORED),
    Fault("power-loss-of-all", disk_chaos.power_loss_of_all, 1, Disks.STORED),
    Fault("kill", disk_chaos.kill, 3, Disks.STORED),
    Fault("failed-sync", disk_chaos.fail_sync, 2, Disks.STORED),
    Fault("stalled-disk", disk_chaos.stall, 3, Disks.STORED),
    Fault("no-space", disk_chaos.full_disk, 2, Disks.STORED),
    Fault("small-disk", small_disk, 4, Disks.STORED),
    Fault("old-copy", roll_back, 1),
    Fault("corrupt-byte", disk_chaos.corrupt_byte, 2, Disks.STORED),
    Fault("misdirected-write", misdirect, 2, Disks.STORED),
    Fault("api-down", api_down, 2),
    Fault("api-slow", api_slow, 2),
    Fault("api-403", quota, 1),
    Fault("api-429", throttle, 1),
    Fault("api-500", server_errors, 1),
    Fault("api-422", reject, 0.5),
    Fault("lost-responses", lose_responses, 2),
    Fault("late-requests", delay_requests, 2),
    Fault("held-requests", hold_requests, 3),
    Fault("watch-ends", end_watch, 2),
    Fault("watch-stalls", stall_watch, 2),
    Fault("watch-skips", skip_versions, 2),
    Fault("job-deleted", delete_job, 2),
    Fault("job-vanishes", vanish_job, 2),
    Fault("names-taken", take_names, 1),
    Fault("lost-log", delete_left_job, 1, prepare=leave_jobs),
    Fault("pods-hang", hang, 1),
    Fault("pods-fail", fail_pods, 2),
    Fault("dependency-flaps", flap, 2),
    Fault("dependency-removed", remove_service, 0.5),
    Fault("dependency-scaled-by-hand", scale_by_hand, 1),
    Fault("service-watch-fails", fail_service_watch, 1),
    Fault("cron-jobs-change", change_cron_job, 2),
    Fault("cron-job-watch-fails", fail_cron_job_watch, 1),
    Fault("receiver-fails", partial(break_receiver, fault="fails"), 2),
    Fault("receiver-hangs", partial(break_receiver, fault="hangs"), 1),
    Fault("receiver-loses-responses", partial(break_receiver, fault="loses responses"), 1),
    Fault("reload", reload, 1),
    Fault("configuration-broken", break_configuration, 0.5),
    Fault("repeated-calls", repeat_calls, 3),
    Fault("abandoned-calls", abandon_calls, 2),
    Fault("storm", storm, 1),
    Fault("duplicate-pods", duplicate_pods, 3, prepare=gate_pods),
    Fault("evicted-pods", evict_pods, 3, prepare=gate_pods),
    Fault("lose-forwarded-responses", lose_forwarded_responses, 2),
)

NAMES: Final = tuple(fault.name for fault in TABLE)
