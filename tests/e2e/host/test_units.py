"""The units under systemd: restarts, crashes, reboots and an upgrade."""

from tests.e2e.host.support.host import HELD, NODE, RUNNER, cgroup_of, install_package, job, until

JOBS = {
    "held": job(HELD),
    "tidy": job(f"trap 'sleep 1; record cleaned; exit 0' TERM; {HELD}", BackoffLimit=1),
    "where": job("id -un; pwd; command -v slimjobs"),
}
AWAITED = {"network-online.target", "remote-fs.target", "nss-user-lookup.target", "time-sync.target"}
WHERE = "slimjobs\n/var/lib/slimjobs\n/opt/slimjobs/bin/slimjobs\n"


def assert_stop_is_orderly(host, stop_and_start):
    """The active attempt may clean up, and is retried although it exits with 0. The queued run runs once."""
    active, queued = host.start("tidy"), host.trigger("tidy")
    stop_and_start()
    host.until_ready()
    host.release()
    assert host.outcome(active) == ("Succeeded", "NodeLost", "Completed")
    assert host.ledger()[active] == ["cleaned", "finished", "started", "started"]
    host.finish_undisturbed(queued)


def test_restart_stops_jobs_in_order(host):
    host.install(JOBS)
    assert host.sh(f"systemd-analyze verify {NODE}.service") == ""
    assert set(host.unit_property("After").split()) >= AWAITED
    assert "network-online.target" in host.unit_property("Wants").split()
    assert host.output_of("where") == WHERE
    assert_stop_is_orderly(host, lambda: host.sh(f"systemctl restart {NODE}"))


def test_reboot_stops_jobs_in_order(host):
    host.install(JOBS, is_enforced=True)
    assert_stop_is_orderly(host, host.reboot)


def test_invalid_configuration_is_not_restarted(host):
    host.install(JOBS)
    host.sh(f"echo '{{' > /etc/slimjobs/jobs.json; systemctl restart {NODE}")
    until(lambda: host.unit_property("ActiveState") == "failed", "the unit fails")
    assert (host.unit_property("ExecMainStatus"), host.unit_property("NRestarts")) == ("2", "0")


def test_separate_runner_keeps_jobs_through_an_upgrade_and_a_crash_of_the_node(host):
    host.install(JOBS)
    earlier = host.ended(host.trigger("where"))["Id"]
    host.install_runner()
    assert host.sh(f"systemd-analyze verify {RUNNER}.service") == ""
    assert host.output_of("where") == host.output(earlier) == WHERE

    run = host.start("held")
    install_package(host.guest)
    host.sh(f"systemctl restart {NODE}")
    host.until_ready()
    host.sh(f"systemctl kill --kill-whom=main --signal=KILL {NODE}")
    until(lambda: host.unit_property("NRestarts") == "1", "systemd restarts the node")
    host.until_ready()
    host.finish_undisturbed(run)
    assert host.output_of("where") == WHERE


def test_reboot_stops_the_jobs_of_a_separate_runner_in_order(host):
    host.install(JOBS)
    host.install_runner()
    assert_stop_is_orderly(host, host.reboot)


def test_node_is_restarted_after_more_than_five_quick_exits(host):
    script = "echo >> starts; test $$(wc -l < starts) -gt 6 && exec slimjobs serve /etc/slimjobs/jobs.json"
    host.install(JOBS, "ExecStart=", f"ExecStart=sh -c '{script}'")
    assert host.unit_property("NRestarts") == "6"


def test_steps_in_the_headers_work_with_an_older_unit(host):
    """It has none of the lines that are commented out today."""
    host.install(JOBS)
    host.sh(f"sed -i '/^#/d' /etc/systemd/system/{NODE}.service")
    host.install_runner(is_enforced=True)
    run = host.start("held")
    assert host.sh(f"ls -d {cgroup_of(RUNNER)}/attempt-*").endswith(f"attempt-{run}-1")
