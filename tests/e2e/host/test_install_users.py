"""The node's own user: in a new installation, after the conversion of one of 0.6.0, and after a restore."""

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
    released_package,
    start_held,
)

BACKUPS = "4. Back up, and test the restore"
DATA = "/var/lib/slimjobs-node/data"
PRIVATE = ["tokens", "alert-url", "hook-secret", "tls.key", "jobs/jobs.json"]
# Prints what a job can reach of the node, without changing it.
REACH = f"""
exec 2> /dev/null
node=$(systemctl show --value --property=MainPID {NODE})
cd /etc/slimjobs
for file in settings {" ".join(PRIVATE)}; do test -r $file && echo $file; done
for data in /var/lib/slimjobs/data {DATA} /proc/$node/cwd/data; do
    test -r $data -o -r $data/identity && echo data
done
test -w {DATA}/.. && echo parent
grep -qa 'variable-[s]ecret' /proc/[0-9]*/environ && echo variable
kill -0 $node && echo signal
true
"""
JOBS = {
    "held": job(HELD),
    "reach": job(REACH),
    "where": job(
        "id -un; pwd; echo ${#A}; grep -c 'NoNewPrivs:.0' /proc/self/status",
        Environments=[{"name": "A", "valueFrom": {"file": "/etc/slimjobs/db-password"}}],
    ),
    "tidy": job("rm -rf data"),
    "broken": job("false"),
    "by-file": job("true", Hook={"Signature": "GitHub", "SecretFile": "/etc/slimjobs/hook-secret"}),
    "by-variable": job("true", Hook={"Signature": "GitHub", "SecretVariable": "HOOK"}),
}
# As the manual of 0.6.0 says.
ADD_FILES = """
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost \
    -addext subjectAltName=DNS:localhost,IP:127.0.0.1 -keyout tls.key -out tls.crt
echo file-secret > hook-secret; echo hunter2 > db-password
sudo install -m 640 tls.key tls.crt hook-secret db-password /etc/slimjobs/
sudo cp all.json /etc/slimjobs/jobs/jobs.json
echo HOOK=variable-secret | sudo tee -a /etc/slimjobs/settings
"""
HTTPS = "SlimFaas__HttpTlsCertificate=/etc/slimjobs/tls.crt\nSlimFaas__HttpTlsKey=/etc/slimjobs/tls.key"
CALL_HOOKS = """
import hmac, os, ssl, urllib.request as r
for name in "file", "variable":
    signature = "sha256=" + hmac.digest(f"{name}-secret".encode(), b"{}", "sha256").hex()
    headers = {"X-Hub-Signature-256": signature, "Content-Type": "application/json"}
    request = r.Request(f"{os.environ['SLIMJOBS_URL']}/hooks/by-{name}", b"{}", headers)
    print(r.urlopen(request, context=ssl.create_default_context(cafile="tls.crt")).status)
"""


@pytest.fixture(scope="module", autouse=True)
def _prepared(guest):
    prepare(guest)
    yield
    guest.sh("systemctl stop postfix cron; rm /etc/systemd/system/multi-user.target.wants/{postfix,cron}.service")


@pytest.fixture
def alice(host):
    login = Login(host, "alice")
    login.write("jobs.json", json.dumps({"Configurations": {"hello": job("echo hello")}}))
    yield login
    host.sh("rm -rf ~alice/* /var/mail/ops /mnt/backups /srv/node")


def sign_in(host, login, url="http://127.0.0.1:5000"):
    token = host.sh("sed -n s/^admin://p /etc/slimjobs/tokens")
    authority = "SLIMJOBS_CA_FILE=tls.crt" if url.startswith("https") else ""
    login.profile = f"export SLIMJOBS_TOKEN={token} SLIMJOBS_URL={url} {authority}\n"


def install_everything(host, alice, user, port=5000):
    """An installation with alerts, HTTPS, hooks, a secret file and the backup job."""
    alice.write("all.json", json.dumps({"Configurations": JOBS}))
    alice.write("hooks.py", CALL_HOOKS)
    alice.sh(f"echo '{ALERT_URL}' | sudo slimjobs install jobs.json --user {user} --alert-url-file -")
    alice.sh(ADD_FILES + manual_blocks(BACKUPS, "docs/production.md")[0])
    authority = "Environments:\n      - {name: SLIMJOBS_CA_FILE, value: /etc/slimjobs/tls.crt}"
    host.guest.write("/etc/slimjobs/jobs/backup.yaml", manual_yaml(BACKUPS).replace("Environments:", authority))
    host.sh(f"install -d -o {user} /mnt/backups; echo '{HTTPS}\nSlimFaas__HttpPort={port}' >> /etc/slimjobs/settings")
    alice.sh("sudo slimjobs install")
    host.sh(f"systemctl restart {RUNNER}")
    sign_in(host, alice, f"https://localhost:{port}")


def output_of(login, name):
    return login.sh(f"slimjobs run --logs {name} 2> errors || ! cat errors").split()


def assert_works_and_is_separated(host, alice, user):
    assert output_of(alice, "reach") == []
    assert output_of(alice, "where") == [user, "/var/lib/slimjobs", "7", "1"]
    assert alice.sh("python3 hooks.py").split() == ["202", "202"]
    alice.sh("slimjobs run --wait backup; slimjobs run broken")
    await_mail(host, "broken failed")


def await_node(login):
    until(lambda: login.attempt("slimjobs cluster status")[0] == 0, "the node responds")


def test_jobs_cannot_reach_the_node_also_after_a_reboot(host, alice):
    install_everything(host, alice, "bob", port=443)
    alice.sh("slimjobs run --wait tidy")
    assert output_of(alice, "reach") == []
    assert Login(host, "ops").attempt("test -w /run/slimjobs/runner.sock")[0] == 1  # ops has bob's primary group
    score = re.search(r"exposure level for \S+ ([\d.]+)", alice.sh(f"systemd-analyze security {NODE} | tail -n 1"))
    assert float(score[1]) <= 2.0
    host.guest.reboot()
    await_node(alice)
    assert "tidy" in alice.sh("slimjobs history")
    assert_works_and_is_separated(host, alice, "bob")


def test_unreadable_file_and_stray_sigterm_leave_the_service_up(host, alice):
    """Its data and its backups of schedules are outside the node's folder, so the sandbox must allow them."""
    host.guest.write("/etc/slimjobs/settings", "SlimData__Directory=/srv/node/100% data\n")
    alice.sh("sudo slimjobs install jobs.json")
    sign_in(host, alice)
    pids = {unit: host.unit_property("MainPID", unit) for unit in (NODE, RUNNER)}
    host.sh("chmod 600 /etc/slimjobs/jobs/jobs.json; mkdir /srv/node/schedules")
    host.sh("printf 'SlimData__Backup%s\n' Directory=/srv/node/schedules IntervalSeconds=1 >> /etc/slimjobs/settings")
    refusal = alice.refusal("sudo slimjobs install")
    assert "slimjobs-node cannot read /etc/slimjobs/jobs/jobs.json" in refusal
    assert (host.unit_property("MainPID"), host.is_ready()) == (pids[NODE], True)
    alice.sh("\n".join([*re.findall(r": (sudo .*)", refusal), "sudo slimjobs install"]))
    alice.sh("slimjobs schedule add hello '0 0 1 1 *'")
    until(lambda: host.sh("ls /srv/node/schedules"), "the schedules are backed up")

    pids[NODE] = host.unit_property("MainPID")
    host.sh(f"kill -TERM {' '.join(pids.values())}")
    until(lambda: all(host.unit_property("MainPID", unit) not in ("0", pids[unit]) for unit in pids), "both restart")
    host.until_ready()
    assert output_of(alice, "hello") == ["hello"]


def test_released_installation_is_upgraded_and_then_converted(host, alice):
    with released_package(host.guest):
        install_everything(host, alice, "slimjobs")
        run, runner = start_held(host, alice), host.unit_property("MainPID", RUNNER)
    assert "sudo slimjobs install --separate-users" in alice.sh("sudo slimjobs install")
    assert set(output_of(alice, "reach")) == {*PRIVATE, "data", "variable", "signal"}

    (convert,) = manual_blocks("Give the node its own user", "docs/upgrading.md")
    assert re.search("active runs of .*held", alice.refusal(convert))
    assert host.sh("getent passwd slimjobs-node || true") == ""
    assert host.unit_property("MainPID", RUNNER) == runner
    assert_finishes_undisturbed(host, alice, run)

    alice.sh("slimjobs queue pause backup; slimjobs queue pause tidy; slimjobs run tidy")
    until(lambda: not re.search("Pending|Running", alice.sh("slimjobs list backup")), "no hourly backup is active")
    assert not re.search("outdated|--separate-users|warning", alice.sh(convert))
    assert alice.sh(f"slimjobs logs {run}") == "before\nafter"
    alice.sh("slimjobs queue resume backup; slimjobs queue resume tidy")
    until(lambda: re.search(r"tidy/\w+ +Succeeded", alice.sh("slimjobs history")), "the queued run has succeeded")
    assert_works_and_is_separated(host, alice, "slimjobs")


def test_conversion_that_is_killed_at_each_step_loses_nothing(host, alice):
    """The power fails too, when the data has moved and the settings still name its old place."""
    with released_package(host.guest):
        alice.sh("sudo slimjobs install jobs.json --user bob")
        sign_in(host, alice)
        run = json.loads(alice.sh("slimjobs run --json hello"))["Id"]
        alice.sh(f"slimjobs wait {run}")
    identity, changes = host.sh("sha256sum < /var/lib/slimjobs/data/identity"), []
    convert = "sudo /opt/slimjobs/bin/python /shared/programs/killed_install.py install --separate-users"
    while code := alice.attempt(convert)[0]:
        assert code == 137
        changes = host.sh("sync /var/tmp/changes-of-install; cat /var/tmp/changes-of-install").splitlines()
        if changes[-1] == "/etc/slimjobs/settings":
            host.guest.cut_power()
            host.guest.boot()
            until(lambda: host.unit_property("ActiveState") == "failed", "the node refuses to start without its data")
    assert {DATA, "/etc/slimjobs/settings", f"systemctl stop {RUNNER}.service"} < set(changes)
    assert host.sh(f"sha256sum < {DATA}/identity") == identity
    assert host.sh("ls /var/lib/slimjobs") == "runner"
    assert (host.unit_property("User"), host.unit_property("User", RUNNER)) == ("slimjobs-node", "bob")
    assert alice.sh(f"slimjobs logs {run}") == "hello"
    assert output_of(alice, "hello") == ["hello"]


def test_data_on_another_volume_is_converted_after_it_was_moved_by_hand(host, alice):
    host.sh("mkdir /srv/node; mount --mkdir --bind /srv/node /var/lib/slimjobs")
    try:
        with released_package(host.guest):
            alice.sh("sudo slimjobs install jobs.json")
            sign_in(host, alice)
            alice.sh("slimjobs run --wait hello")
        assert "on another volume" in alice.refusal("sudo slimjobs install --separate-users")
        host.sh(f"systemctl stop {NODE}; mkdir /var/lib/slimjobs-node; mv /var/lib/slimjobs/data {DATA}")
        alice.sh("sudo slimjobs install --separate-users")
        assert "hello" in alice.sh("slimjobs history")
    finally:
        host.sh("umount --lazy /var/lib/slimjobs")


def test_restores_by_the_manual(host, alice):
    save, on_new_machine, in_place = manual_blocks("Restore a lost machine")
    install_everything(host, alice, "slimjobs")
    alice.sh(f"slimjobs run --wait tidy; slimjobs run --wait backup\n{save}")
    alice.sh(in_place)
    await_node(alice)
    assert "ClusterRecovered" in alice.sh("slimjobs history")

    uid, gid = host.sh("id -u slimjobs; id -g slimjobs").split()
    host.remove_installation()
    host.sh(f"groupadd --gid {gid} other; useradd --system --uid {uid} --gid other other; hostname new")
    try:
        assert "warning" not in alice.sh(on_new_machine)
        assert "tidy" in alice.sh("slimjobs history")
        await_mail(host, r"\[new\] backup failed")  # a job that failed before this mail would share its subject
        assert_works_and_is_separated(host, alice, "slimjobs")
    finally:
        host.sh("hostname guest; userdel other; groupdel other || true")
