"""One cluster reaches each default limit, and is then driven to all of them at once."""

import json
import re
import shutil
from contextlib import ExitStack, contextmanager
from functools import partial

from slimjobs.client.transport import INDEX_HEADER
from tests.core.node.notifications.support.mail_server import LOGIN, mail_server, mail_url
from tests.e2e.support.limit_filling import (
    CATCH_UP_CONFIGURATION,
    CONFIGURATION,
    CUSTOMERS_CONFIGURATION,
    FEW,
    LONG_JOBS,
    TIMEOUT_SECONDS,
    Filler,
    Outcome,
)
from tests.e2e.support.limited_pods import FOLLOWER, LEADER, SNAPSHOT_ENTRIES, limited_pods, take_peaks_mib
from tests.e2e.support.log_seeding import append_events
from tests.e2e.support.manifests import DEMO, NAMESPACE, apply, built, one
from tests.e2e.support.namespaces import await_account
from tests.e2e.support.node_pods import ACCOUNT
from tests.e2e.support.request_filling import RequestFiller
from tests.eventlog.transport.support.certificates import Authority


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
    with limited_pods(plane, directory, {"SlimFaas__JobsConfiguration": CONFIGURATION}, limit_mib) as cluster:
        cluster.lead_with(cluster[LEADER], TIMEOUT_SECONDS)
        filler, outcomes = Filler(cluster[LEADER].port), []
        try:
            for stages in (_one_at_a_time, partial(_all_at_once, admin=plane.api("admin"))):
                filler.outcome = Outcome()
                outcomes.append(filler.outcome)
                for stage in stages(cluster, filler):
                    report(stage, take_peaks_mib(cluster))
        finally:
            cluster.check()  # also names the cause if a request failed because a node was killed
        return outcomes


def run_failing_schedules(plane, directory, limit_mib):
    """Fail all schedules that fit, report them by mail with verified TLS, and save them. Returns each node's peak."""
    with _pods_with_mail(plane, directory, CONFIGURATION, limit_mib) as (cluster, has_mail):
        filler = Filler(cluster[LEADER].port)
        filler.add_schedules()
        _append_to_log(cluster, filler.failing_schedule_events)
        cluster.until(has_mail, "the failures are reported", TIMEOUT_SECONDS)
        filler.read_dashboard()
        _snapshot_and_back_up(cluster, filler)
        return take_peaks_mib(cluster)


def run_failing_customers(plane, directory, limit_mib):
    """The same with a schedule for each customer. All arrive over HTTP, so the memory budget judges each of them.

    Returns how many were accepted, the `Outcome`, and each node's peak.
    """
    with _pods_with_mail(plane, directory, CUSTOMERS_CONFIGURATION, limit_mib) as (cluster, has_mail):
        filler = Filler(cluster[LEADER].port)
        filler.set_customer_schedules()
        _append_to_log(cluster, filler.aging_events)
        cluster.until(has_mail, "the failures are reported", TIMEOUT_SECONDS)
        filler.read_dashboard()
        _snapshot_and_back_up(cluster, filler)
        return len(filler.schedules), filler.outcome, take_peaks_mib(cluster)


def run_customers_that_catch_up(plane, directory, limit_mib, customers, days):
    """The same with `CatchUpSeconds`, while all customers miss so many days.

    Returns how many were accepted, how many times are missing, and each node's peak.
    """
    with _pods_with_mail(plane, directory, CATCH_UP_CONFIGURATION, limit_mib) as (cluster, has_mail):
        filler = Filler(cluster[LEADER].port)
        filler.set_customer_schedules(customers)
        _append_to_log(cluster, partial(filler.missing_days, days))
        cluster.until(has_mail, "the failures are reported", TIMEOUT_SECONDS)
        filler.read_dashboard()
        missing = filler.missing_times()  # the next step pauses a schedule
        _snapshot_and_back_up(cluster, filler)
        return len(filler.schedules), missing, take_peaks_mib(cluster)


@contextmanager
def _pods_with_mail(plane, directory, jobs, limit_mib):
    """A cluster that reports faults by mail, and a function that says whether a thousand missing runs were reported."""

    def has_mail():
        return any(re.search(r"\d{4} runs are missing", mail.parsed.get_content()) for mail in mailbox.mails)

    grant_access(plane)
    with Authority.temporary() as authority, mail_server(implicit_tls=(tls := authority.files("localhost"))) as mailbox:
        webhook = {"Url": mail_url(mailbox.port, "localhost", scheme="smtps", login=LOGIN), "Faults": True}
        configuration = json.dumps(json.loads(jobs) | {"Webhooks": {"ops": webhook}})
        settings = {"SlimFaas__JobsConfiguration": configuration, "SSL_CERT_FILE": tls.authority}
        with limited_pods(plane, directory, settings, limit_mib) as cluster:
            cluster.lead_with(cluster[LEADER], TIMEOUT_SECONDS)
            yield cluster, has_mail


def _one_at_a_time(cluster, filler):
    """Leaves the queue, the keys and the ended runs at their limits."""
    yield "idle"
    requests = RequestFiller(filler, cluster[LEADER].port, filler.add_long_run())
    for stage, hold in requests.stages.items():
        with ExitStack() as stack:
            hold(stack)
        yield stage
    filler.delete(filler.runs)
    filler.add_long_runs(FEW)
    yield "bytes of queued runs"
    filler.delete(filler.runs)
    filler.add_long_schedules()
    _snapshot_and_back_up(cluster, filler)
    yield "bytes of schedules"
    filler.delete(filler.schedules)

    # Work follows without a restart: CPython keeps part of the memory of a flood, but must leave enough.
    flood = Filler(filler.port)
    with ExitStack() as stack:
        RequestFiller(flood, cluster[LEADER].port, filler.add_long_run()).hold_all(stack)
    filler.wait_for_memory()
    yield "all requests at once"
    filler.delete(filler.runs)
    filler.add_long_runs(FEW // 2)
    yield "4 MiB of queued runs after that"
    filler.delete(filler.runs)

    _append_to_log(cluster, filler.schedule_events)
    filler.add_schedules()
    _snapshot_and_back_up(cluster, filler)
    yield "schedules with ledgers"

    _start_empty(cluster)
    filler.schedules.clear()
    filler.run_long_jobs()
    yield "bytes of ended runs"
    filler.run_short_jobs()
    yield "ended runs"
    _append_to_log(cluster, filler.queue_and_key_events)
    filler.fill_queue()
    yield "queued runs, keys and ended runs"


def _all_at_once(cluster, filler, admin):
    filler.measure()
    filler.delete([filler.runs.pop() for _ in range(LONG_JOBS)])
    filler.run_long_jobs()
    yield "bytes of ended runs too"
    filler.grow()
    yield "schedules and bytes too"
    _append_to_log(cluster, filler.ledger_events)  # nothing can refuse these
    filler.grow()
    yield "ledgers too"
    filler.read_dashboard()
    yield "reads of the dashboard too"

    with ExitStack() as stack:
        for name in (LEADER, FOLLOWER):
            RequestFiller(filler, cluster[name].port, filler.long_run).hold_all(stack)
        filler.check_service()
        _snapshot_and_back_up(cluster, filler)
        yield "all requests too; snapshot and backup"
        if filler.outcome.refused:
            cluster.until(lambda: "Memory is short" in str(filler.problems()), "a problem is listed", TIMEOUT_SECONDS)
            cluster[LEADER].expect_log("new problem", problem="Memory is short", seconds=TIMEOUT_SECONDS)

        cluster[LEADER].kill()
        cluster.lead_with(cluster[FOLLOWER], TIMEOUT_SECONDS)
        filler.port = cluster[FOLLOWER].port
        # A leader acts only after it has listed Jobs.
        job = f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs/{filler.delete_a_finished_run()}"
        cluster.until(lambda: admin.get(job).status == 404, f"{job} is deleted", TIMEOUT_SECONDS)
        cluster.start().ready(TIMEOUT_SECONDS)
        yield "failover"

    filler.delete(filler.schedules)
    filler.delete(filler.runs)
    filler.wait_for_memory()
    filler.check_new_work()
    cluster.until(lambda: "Memory" not in str(filler.problems()), "no problem is listed", TIMEOUT_SECONDS)
    yield "service resumed"


def _snapshot_and_back_up(cluster, filler):
    """Pause and resume a schedule until every node has a snapshot and a backup of the present state."""
    client = cluster[LEADER].client
    filled = int(client.request("GET", "/cluster").headers[INDEX_HEADER.lower()])

    def has_snapshot(node):
        return any(int(file.stem[-20:]) > filled for file in node.directory.rglob("snapshot-*.snap"))

    for _ in range(SNAPSHOT_ENTRIES // 2 + 1):
        filler.resume_and_pause()
    cluster.until(lambda: all(map(has_snapshot, cluster)), "every node has a snapshot", TIMEOUT_SECONDS)
    for node in cluster:
        backups = 1
        while node.expect_log("schedules backed up", times=backups, seconds=TIMEOUT_SECONDS)["index"] <= filled:
            backups += 1


def _start_empty(cluster):
    """Replace the cluster by a new one, without a log or a backup."""
    for node in cluster:
        node.kill()
        shutil.rmtree(node.directory)
        shutil.rmtree(node.settings["SlimData__BackupDirectory"])
    cluster.start().ready(TIMEOUT_SECONDS)
    cluster.lead_with(cluster[LEADER], TIMEOUT_SECONDS)


def _append_to_log(cluster, make_events):
    """Kill all nodes, extend the leader's log, and let the others catch up."""
    cluster.lead_with(leader := cluster[LEADER], TIMEOUT_SECONDS)
    for node in reversed(cluster.nodes):
        node.kill()
    append_events(leader.directory, make_events)
    # Of two nodes, only the one with the longer log can be elected.
    cluster.start(leader, cluster[FOLLOWER]).ready(TIMEOUT_SECONDS)
    cluster.start().ready(TIMEOUT_SECONDS)
    cluster.lead_with(leader, TIMEOUT_SECONDS)
