"""`slimjobs install` from the wheel, with real sudo, cron and Postfix."""

import json
import re

import pytest

from tests.e2e.host.support.host import HELD, NODE, RUNNER, job, until
from tests.e2e.host.support.installed import (
    ALERT_URL,
    Login,
    assert_finishes_undisturbed,
    await_mail,
    manual_blocks,
    manual_yaml,
    prepare,
    start_held,
)

CRONTAB = """\
MAILTO=ops@example.com
30 2 * * * pg_dump shop | gzip > shop-$(date +\\%Y).gz
* * * * * /usr/bin/touch ticked >/dev/null 2>&1
"""
PG_DUMP = """#!/bin/sh
if test -e database-is-down; then echo 'connection refused' >&2; exit 1; fi
echo "dump of $1 by $(id -un)"
"""
# crontab notices an edit by the file's time, in whole seconds.
EDITOR = """sed -i 's/^[0-9*]/#&/' "$1"; touch -d '1 minute' "$1" """
JOBS = json.dumps({"Configurations": {"held": job(HELD), "where": job("id -un; pwd")}})
FILES = "/etc/slimjobs /etc/systemd/system/slimjobs* /etc/needrestart/conf.d/slimjobs* /var/lib/slimjobs*"


@pytest.fixture(scope="module", autouse=True)
def _prepared(guest):
    prepare(guest)
    guest.write("/usr/local/bin/pg_dump", PG_DUMP)
    guest.sh("chmod +x /usr/local/bin/pg_dump")
    yield
    guest.sh("systemctl stop postfix cron; rm /etc/systemd/system/multi-user.target.wants/{postfix,cron}.service")


@pytest.fixture
def alice(host):
    login = Login(host, "alice")
    login.write("jobs.json", JOBS)
    yield login
    host.sh("rm -rf ~alice/* ~root/* /var/mail/ops /var/spool/cron/crontabs/* /mnt/backups")


def traces(host):
    """What an installation leaves on the machine."""
    return host.sh(f"ls -d {FILES} 2> /dev/null || true; grep ^slimjobs /etc/passwd /etc/group || true")


@pytest.mark.parametrize("user", ["alice", "root"])
def test_from_a_crontab_to_production(host, alice, user):
    owner, bob = Login(host, user), Login(host, "bob")
    owner.write("lines", CRONTAB)
    owner.sh("crontab lines")
    install = 'sudo slimjobs install jobs.yaml --user "$USER" --alert-url-file alert-url'

    owner.sh("crontab -l | slimjobs import crontab --adapt > jobs.yaml")
    owner.sh("slimjobs try jobs.yaml pg_dump")
    owner.sh(f"echo '{ALERT_URL}' > alert-url")
    refusal = owner.refusal(install)
    assert re.findall(r"line (\d) of the crontab of (\w+)", refusal) == [("2", user), ("3", user)]
    assert traces(host) == ""
    owner.write("editor", EDITOR)
    owner.sh('EDITOR="sh $PWD/editor" crontab -e; rm -f ticked shop-*')
    output = owner.install(install)

    assert "http://127.0.0.1:5000" in output
    assert "/etc/slimjobs/jobs/jobs.yaml" in output
    assert "outdated" not in output
    assert "example.com" not in output
    assert host.sh("cat /etc/slimjobs/jobs/jobs.yaml") == owner.sh("cat jobs.yaml")
    assert host.sh(f"systemd-analyze verify {NODE}.service {RUNNER}.service") == ""
    await_mail(host, "Test message")
    owner.sh("slimjobs run --wait pg_dump; slimjobs status; sudo slimjobs check --strict /etc/slimjobs/jobs")
    assert owner.sh("zcat shop-*.gz") == f"dump of shop by {user}"

    assert "403" in bob.refusal(
        'python3 -c \'import urllib.request as r; r.urlopen("http://127.0.0.1:5000/job/pg_dump", b"")\'', 1
    )
    assert "SLIMJOBS_TOKEN" in bob.refusal("slimjobs run pg_dump", 1)
    for path in (
        "/etc/slimjobs/tokens",
        "/etc/slimjobs/jobs/jobs.yaml",
        "/etc/slimjobs/alert-url",
        "/var/lib/slimjobs-node/data",
    ):
        assert "Permission denied" in bob.refusal(f"cat {path}", 1)

    host.reboot()
    owner.sh("rm -f ticked; touch database-is-down")
    owner.refusal("slimjobs run --wait pg_dump", 1)
    await_mail(host, "pg_dump failed")
    until(lambda: host.sh(f"ls ~{user}").count("ticked"), "the schedule fires")


def test_nightly_dump_by_the_readme(host, alice):
    host.sh("install -d -o alice /backups")
    alice.write("jobs.yaml", manual_yaml("A nightly dump", "README.md"))
    (on_one_machine,) = manual_blocks("A nightly dump", "README.md")
    assert "nobody will be told" not in alice.install(on_one_machine)
    alice.sh("slimjobs run --wait dump; slimjobs status")
    assert alice.sh("cat /backups/shop-*.sql") == "dump of shop by alice"

    host.sh("touch /var/lib/slimjobs/database-is-down")
    alice.refusal("slimjobs run --wait dump", 1)
    assert "connection refused" in await_mail(host, "dump failed")


def test_second_install_and_upgrade_spare_a_running_job(host, alice):
    output = alice.install("sudo slimjobs install jobs.json")
    assert "nobody will be told" in output
    assert alice.sh("slimjobs run --logs where 2> /dev/null") == "slimjobs\n/var/lib/slimjobs"
    run, node, runner = start_held(host, alice), host.unit_property("MainPID"), host.unit_property("MainPID", RUNNER)
    assert host.sh("ls -d /sys/fs/cgroup/system.slice/slimjobs-runner.service/attempt-*").endswith(f"{run}-1")
    kept = "cd /etc/slimjobs; sha256sum settings tokens jobs/*"
    before = host.sh(f"echo '// edited' >> /etc/slimjobs/jobs/jobs.json; {kept}")

    assert "outdated" not in alice.sh("sudo slimjobs install")
    assert host.unit_property("MainPID") != node
    assert host.sh(kept) == before
    assert "differs" in alice.refusal("sudo slimjobs install jobs.json")

    upgrade, release = manual_blocks("Upgrade")
    (replace_environment,) = manual_blocks("Replace the environment", "docs/upgrading.md")
    alice.sh("cp /shared/slimjobs-*.whl .")
    assert "runner is outdated" in alice.sh(upgrade.replace("--upgrade", "--force-reinstall --no-deps"))
    assert host.unit_property("MainPID", RUNNER) == runner
    assert_finishes_undisturbed(host, alice, run)
    alice.sh(release)
    assert "outdated" not in alice.sh("sudo slimjobs install")

    alice.sh("\n".join([replace_environment, *upgrade.splitlines()[-2:]]))
    assert alice.sh("slimjobs run --logs where 2> /dev/null") == "slimjobs\n/var/lib/slimjobs"
    assert run in alice.sh("slimjobs history")


def test_user_is_changed_by_the_printed_steps(host, alice):
    alice.install("sudo slimjobs install jobs.json")
    alice.sh("slimjobs run --wait where")
    steps = re.findall(r"(?m)^  (sudo .*)", alice.refusal("sudo slimjobs install --user bob"))
    alice.sh("\n".join(steps))
    assert alice.sh("slimjobs run --logs where 2> /dev/null") == "bob\n/var/lib/slimjobs"
    assert alice.sh("slimjobs history").count("Succeeded") == 2


def test_failed_test_message_leaves_the_jobs_running_and_can_be_corrected(host, alice):
    alice.write("alert-url", ALERT_URL.replace("localhost", "localhost:26"))
    assert "alerts do not arrive" in alice.refusal("sudo slimjobs install jobs.json --alert-url-file alert-url", 1)
    assert host.is_ready()
    alice.sh(f"echo '{ALERT_URL}' | sudo slimjobs install --alert-url-file -")
    await_mail(host, "Test message")


def test_service_that_cannot_start_is_reported_with_its_journal(host, alice):
    host.guest.write(f"/etc/systemd/system/{RUNNER}.service.d/override.conf", "[Service]\nDelegate=no\n")
    output = alice.refusal("sudo slimjobs install jobs.json", 1)
    assert f"{RUNNER}.service has stopped" in output
    assert "not delegated" in output
    host.sh(f"rm -r /etc/systemd/system/{RUNNER}.service.d")
    alice.install("sudo slimjobs install")
    alice.sh("slimjobs run --wait where")


def test_installation_that_is_killed_at_each_step_can_be_repeated(host, alice):
    """Each attempt gets one rename or program further than the one before, and starts from what that one left."""
    alice.write("alert-url", ALERT_URL)
    arguments = "install jobs.json --alert-url-file alert-url"
    kills = 0
    while code := alice.attempt(f"sudo /opt/slimjobs/bin/python /shared/programs/killed_install.py {arguments}")[0]:
        assert code == 137
        kills += 1
    assert kills > 10
    alice.install(f"sudo slimjobs {arguments}")
    alice.sh("slimjobs run --wait where")
    assert host.sh("find /etc/slimjobs /etc/systemd/system /etc/needrestart -name '*.new'") == ""
    assert host.sh("wc -l < /etc/slimjobs/tokens; grep -c HttpPort /etc/slimjobs/settings") == "1\n1"


def test_package_in_a_home_is_refused(host, alice):
    alice.sh("cp -a /opt/slimjobs venv")
    output = alice.refusal("sudo venv/bin/python venv/bin/slimjobs install jobs.json --user alice")
    assert f"{alice.sh('pwd')} belongs to the user alice" in output
    assert "run it with sudo" in alice.refusal("slimjobs install jobs.json")
    assert traces(host) == ""


def test_needrestart_leaves_the_runner_alone(host, alice):
    alice.install("sudo slimjobs install jobs.json")
    run, node = start_held(host, alice), host.unit_property("MainPID")
    host.sh("cd /usr/lib/*-linux-gnu; cp -p libm.so.6 libm.new; mv libm.new libm.so.6")
    # This replaces the default rules. One of them is meant for the display manager SLiM, and matches our units too.
    rules = "$nrconf{override_rc} = {qr(^(?!slimjobs)) => 0};"
    host.guest.write("/etc/needrestart/conf.d/00-test.conf", rules)
    host.sh("needrestart -l -r a")
    assert host.unit_property("MainPID") != node
    host.until_ready()
    assert_finishes_undisturbed(host, alice, run)


@pytest.mark.parametrize("has_runner", [False, True], ids=["one-unit", "two-units"])
def test_move_over_by_the_manual(host, alice, has_runner):
    host.install(json.loads(JOBS)["Configurations"])
    if has_runner:
        host.install_runner()
    earlier = host.ended(host.trigger("where"))["Id"]
    assert "Move over" in alice.refusal("sudo slimjobs install /etc/slimjobs/jobs.json")
    alice.install(*manual_blocks("Move over from your own units"))
    assert alice.sh(f"slimjobs logs {earlier}") == "slimjobs\n/var/lib/slimjobs"
    alice.sh("slimjobs run --wait where")


def test_containers_by_the_manual(host, alice):
    host.sh("systemctl start docker.socket docker containerd")
    try:
        host.sh("tar -cC /srv/busybox . | docker import - installed:1")
        alice.sh(*manual_blocks("Under systemd", "docs/operations/containers.md"))
        alice.write("jobs.json", json.dumps({"Configurations": {"boxed": job("echo inside", Image="installed:1")}}))
        alice.install("sudo slimjobs install jobs.json")
        assert "inside" in alice.sh("slimjobs run --logs boxed")
    finally:
        host.sh(f"systemctl stop {NODE} {RUNNER} docker.socket docker containerd || true")


def test_backups_by_the_manual(host, alice):
    alice.install("sudo slimjobs install jobs.json")
    host.sh("install -d -o slimjobs /mnt/backups")
    token, restore = manual_blocks("4. Back up, and test the restore", "docs/production.md")
    alice.sh(token)
    host.guest.write("/etc/slimjobs/jobs/backup.yaml", manual_yaml("4. Back up, and test the restore"))
    until(lambda: host.journal().count("new configuration active") == 2, "the job is loaded")
    assert "ClusterRecovered" in alice.sh(restore)
    assert "Backups:" not in alice.sh("sudo slimjobs install --dry-run")


def test_removal_by_the_manual(host, alice):
    alice.install("sudo slimjobs install jobs.json")
    host.sh("cp -a /opt/slimjobs /opt/kept")
    try:
        alice.sh(*manual_blocks("Uninstall"))
        assert traces(host) == ""
        assert host.sh("find /etc /opt /usr/local /var/lib -name '*slimjobs*' -not -path '/opt/kept/*'") == ""
        assert host.sh("pgrep -f '/opt/[s]limjobs/bin/slimjobs' || true") == ""
    finally:
        host.sh("rm -rf /opt/slimjobs; mv /opt/kept /opt/slimjobs; ln -sf /opt/slimjobs/bin/slimjobs /usr/local/bin/")
