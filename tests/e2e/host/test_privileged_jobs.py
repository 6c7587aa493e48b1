"""Jobs of a normal user that start processes of root with sudo. The runner may not signal those."""

import pytest

from tests.e2e.host.support.host import NODE, cgroup_of, job, until

CAUSE = "cannot kill another user's processes, so the attempt lasts until they end: "
# The last `sleep` is root's, and ignores the SIGTERM that sudo may pass on.
STUBBORN = """sh -c 'trap "" TERM; : > /ledger/$0.started.1; exec sleep 7777' $SLIMFAAS_JOB_ID"""
AWAIT_START = "until [ -e /ledger/$SLIMFAAS_JOB_ID.started.1 ]; do sleep 1; done"
JOBS = {
    "held": job(f"sudo {STUBBORN}"),
    "overdue": job(f"sudo {STUBBORN}", ActiveDeadlineSeconds=20),
    "background": job(f"sudo {STUBBORN} & {AWAIT_START}"),
    "other-user": job(f"sudo runuser -u nobody -- {STUBBORN}"),
    "escaping": job(f"sudo systemd-run --quiet --scope {STUBBORN}"),
}


@pytest.fixture
def sudoer(host):
    host.guest.write("/etc/sudoers.d/slimjobs", "slimjobs ALL=(ALL) NOPASSWD: ALL\n")
    yield host
    kill_sleeps(host)
    host.sh("rm /etc/sudoers.d/slimjobs")


def install(host, *overrides, is_enforced):
    waits = "Environment=SlimFaas__GraceSeconds=1 SlimFaas__LingerSeconds=1"
    host.install(JOBS, waits, *overrides, is_enforced=is_enforced)


def sleeps(host):
    """The user of each process that `STUBBORN` has left."""
    return host.sh("ps -e -o user=,args= | awk '$2 == \"sleep\" && $3 == 7777 {print $1}'").split()


def kill_sleeps(host):
    host.sh("ps -e -o pid=,args= | awk '$2 == \"sleep\" && $3 == 7777 {print $1}' | xargs -r kill -KILL")


def start(host, name, user="root"):
    run = host.start(name)
    until(lambda: sleeps(host) == [user], f"the process of {user} runs")
    return run


def cancel(host, run):
    assert host.guest.request("POST", f"/runs/{run}/cancel").status in (200, 202)


def keeper(host):
    processes = host.sh(f"cat {cgroup_of(NODE)}/attempt-*/cgroup.procs").split()
    [parent] = set(host.sh(f"ps -o ppid= -p {','.join(processes)}").split()) - set(processes)
    return parent


def test_cgroup_kills_at_a_deadline_a_cancellation_and_an_exit(sudoer):
    host = sudoer
    install(host, is_enforced=True)
    overdue = host.start("overdue")
    assert (host.outcome(overdue), sleeps(host)) == (("Failed", "DeadlineExceeded"), [])

    for name, user in (("held", "root"), ("other-user", "nobody")):
        run = start(host, name, user)
        cancel(host, run)
        until(lambda: not sleeps(host), "the cancellation kills the process")
        assert CAUSE not in host.output(run)

    background = host.start("background")
    assert (host.outcome(background), sleeps(host)) == (("Succeeded", "Completed"), [])
    [warning] = host.ended(background)["Warnings"]
    assert "background processes were killed" in warning
    assert CAUSE not in host.journal() + host.output(overdue) + host.output(background)


@pytest.mark.parametrize("victims", [["keeper"], ["node"], ["node", "keeper"]], ids="+".join)
def test_cgroup_kills_after_a_crash(sudoer, victims):
    host = sudoer
    install(host, "KillMode=process", "Restart=no", is_enforced=True)  # or systemd would do the killing
    start(host, "held")
    pids = {"keeper": keeper(host), "node": host.unit_property("MainPID")}
    chosen = " ".join(pids[each] for each in victims)
    host.sh(f"kill -STOP {chosen}; kill -KILL {chosen}")
    until(lambda: not sleeps(host), "the process is killed")


@pytest.mark.parametrize(
    ("name", "is_enforced", "cause"),
    [("held", False, "SlimFaas__EnforceResources"), ("escaping", True, "they have left its cgroup")],
)
def test_process_out_of_reach_is_named_and_keeps_the_slot(sudoer, name, is_enforced, cause):
    host = sudoer
    install(host, is_enforced=is_enforced)
    run = start(host, name)
    cancel(host, run)
    until(lambda: CAUSE in host.output(run), "the output names the cause")
    assert cause in host.output(run)
    until(lambda: cause in host.journal(), "the node logs the cause")
    following = host.trigger(name)
    assert (host.get(f"/runs/{following}")["Status"], sleeps(host)) == ("Queued", ["root"])
    kill_sleeps(host)
    until(lambda: host.ledger()[following], "the next run starts")
    until(lambda: sleeps(host), "its process runs, so that it can be removed")
