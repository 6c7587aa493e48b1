"""One cluster reaches each default limit, and is then driven to all of them at once."""

from contextlib import ExitStack

from tests.e2e.support.limit_filling import FEW, LONG_JOBS, Filler, Outcome
from tests.e2e.support.limited_cluster import LEADER, NAMES, LimitedCluster
from tests.e2e.support.manifests import DEMO, NAMESPACE, apply, built, one
from tests.e2e.support.namespaces import await_account
from tests.e2e.support.node_pods import ACCOUNT
from tests.e2e.support.request_filling import RequestFiller

FOLLOWER = NAMES[1]


def grant_access(plane):
    """Create the namespace, and the account and rights of the nodes."""
    objects, admin = built(DEMO), plane.api("admin")
    access = [("Namespace", NAMESPACE), *((kind, ACCOUNT) for kind in ("ServiceAccount", "Role", "RoleBinding"))]
    apply(admin, [one(objects, *each) for each in access])
    await_account(admin, NAMESPACE)


def run_scenario(plane, directory, limit_mib, report):
    """Returns the `Outcome` of the limits one at a time, and of all at once. Fails if a node is OOM-killed.

    Calls `report` with each stage and the peak of each node in it.
    """
    grant_access(plane)
    with ExitStack() as stack:
        cluster = LimitedCluster(plane, directory, limit_mib, stack)
        cluster.lead_with(LEADER)
        filler, outcomes = Filler(lambda: cluster.nodes[cluster.leader].port), []
        try:
            for stages in (_one_at_a_time, _all_at_once):
                filler.outcome = Outcome()
                outcomes.append(filler.outcome)
                for stage in stages(cluster, filler):
                    report(stage, [group.take_peak_mib() for group in cluster.groups.values()])
        finally:
            cluster.check_alive()  # also names the cause if a request failed because a node was killed
        return outcomes


def _one_at_a_time(cluster, filler):
    """Leaves the queue, the keys and the ended runs at their limits."""
    yield "idle"
    requests = RequestFiller(filler, cluster.nodes[LEADER].port, filler.add_long_run())
    for stage, hold in requests.stages.items():
        with ExitStack() as stack:
            hold(stack)
        yield stage
    filler.delete(filler.runs)
    filler.add_long_runs(FEW)
    yield "bytes of queued runs"
    filler.delete(filler.runs)
    filler.add_long_schedules()
    cluster.snapshot_and_back_up(filler.schedules)
    yield "bytes of schedules"
    filler.delete(filler.schedules)

    # Work follows without a restart: CPython keeps part of the memory of a flood, but must leave enough.
    flood = Filler(filler.port)
    with ExitStack() as stack:
        RequestFiller(flood, cluster.nodes[LEADER].port, filler.add_long_run()).hold_all(stack)
    filler.wait_for_memory()
    yield "all requests at once"
    filler.delete(filler.runs)
    filler.add_long_runs(FEW // 2)
    yield "4 MiB of queued runs after that"
    filler.delete(filler.runs)

    cluster.append_to_log(filler.schedule_events)
    filler.add_schedules()
    cluster.snapshot_and_back_up(filler.schedules)
    yield "schedules with ledgers"

    cluster.start_empty()
    filler.schedules.clear()
    filler.run_long_jobs()
    yield "bytes of ended runs"
    filler.run_short_jobs()
    yield "ended runs"
    cluster.append_to_log(filler.queue_and_key_events)
    filler.fill_queue()
    yield "queued runs, keys and ended runs"


def _all_at_once(cluster, filler):
    filler.measure()
    filler.delete([filler.runs.pop() for _ in range(LONG_JOBS)])
    filler.run_long_jobs()
    yield "bytes of ended runs too"
    filler.grow()
    yield "schedules and bytes too"
    cluster.append_to_log(filler.ledger_events)  # nothing can refuse these
    filler.grow()
    yield "ledgers too"

    with ExitStack() as stack:
        for name in (LEADER, FOLLOWER):
            RequestFiller(filler, cluster.nodes[name].port, filler.long_run).hold_all(stack)
        filler.check_service()
        cluster.snapshot_and_back_up(filler.schedules)
        yield "all requests too; snapshot and backup"
        if filler.outcome.refused:
            cluster.wait(lambda: any("Memory is short" in each for each in filler.problems()), "a problem is listed")
            logged = cluster.nodes[LEADER].logged
            cluster.wait(lambda: any("Memory is short" in each["problem"] for each in logged("new problem")), "logged")

        cluster.nodes.pop(LEADER).kill()
        cluster.lead_with(FOLLOWER)
        cluster.wait_for_deletion(filler.delete_a_finished_run())  # a leader acts only after it has listed Jobs
        cluster.start(LEADER)
        yield "failover"

    filler.delete(filler.schedules)
    filler.delete(filler.runs)
    filler.wait_for_memory()
    filler.check_new_work()
    cluster.wait(lambda: not any("Memory" in each for each in filler.problems()), "no problem is listed")
    yield "service resumed"
