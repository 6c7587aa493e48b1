"""Groups in the simulation. A third of the seeds have them; `GroupChecker` checks their rules."""

from random import Random

from msgspec.structs import replace

from slimjobs.core.decide.commands import CancelRun, DeleteRun, ItemRequest
from slimjobs.core.decide.runs.group_items import item_id
from slimjobs.deploy.simulation.timeline import MILLISECOND
from slimjobs.eventlog.events.definitions import Definition, Visibility

GROUP = "batch"
GROUP_SHARE = 0.3
STOPPED_SHARE = 0.4


def has_groups(seed):
    return Random(f"{seed} has groups").random() < 1 / 3


def with_groups(seed, definitions, version):
    """The definitions, in some seeds with a group, which differs for each `version`."""
    if not has_groups(seed):
        return definitions
    random = Random(f"{seed} groups {version}")
    group = Definition(
        group_of=random.choice([("fib",), ("fib", "web"), ("fib", "web")]),
        visibility=Visibility.PUBLIC,
        number_parallel_job=random.choice([1, 1, 2]),
        ttl_seconds_after_finished=definitions["fib"].ttl_seconds_after_finished,
        on_success=random.choice([(), ("web",)]),
        on_failure=random.choice([(), ("web",)]),
        notify=definitions["fib"].notify,
    )
    return definitions | {GROUP: group}


class GroupTriggers:
    """Turns some triggers into those of a group. Callers then act on it and its first item as on any run."""

    def __init__(self, simulation):
        self._simulation = simulation
        self._random = Random(f"{simulation.scenario.seed} group triggers")
        self._share = GROUP_SHARE if has_groups(simulation.scenario.seed) else 0

    def applied_to(self, trigger):
        random, triggered, first = self._random, self._simulation.triggered, trigger.runs[0]
        if trigger.key or random.random() >= self._share:
            return trigger
        items = tuple(ItemRequest(each.job, each.overrides) for each in trigger.runs) * random.choice([0, 1, 2])
        cluster = self._simulation.world.consistency.state.cluster
        del triggered[-len(trigger.runs) :]
        triggered += [(GROUP, first.run), (first.job, item_id(cluster, first.run, first.job, 1))]
        if random.random() < STOPPED_SHARE:
            self._simulation.world.timeline.after(random.randint(50, 2000) * MILLISECOND, self._stop_a_group)
        return replace(trigger, runs=(replace(first, job=GROUP, items=items),))

    def _stop_a_group(self):
        """Cancel or delete the group with most running items. Random callers seldom find one that has any."""
        world = self._simulation.world
        if (groups := world.consistency.state.groups) and world.live:
            run = max(groups, key=lambda each: len(groups[each].running))
            command = self._random.choice([CancelRun(run, True), DeleteRun(GROUP, run, True)])
            world.call(self._random.choice(world.live).name, command)
