"""An installed machine in later weeks: commands in a new shell, `try`, and the cron lines of other users."""

import json
import re
from contextlib import nullcontext

import pytest

from tests.e2e.host.support.host import NODE, RUNNER, job, until
from tests.e2e.host.support.installed import ALERT_URL, Login, await_mail, manual_blocks, prepare, released_package

SECRET_FILE = {"name": "PASSWORD", "valueFrom": {"file": "/etc/slimjobs/password"}}
DUMP = 'set -e; date >> dumped; id -un; id -Gn | xargs -n1 | sort; pwd; umask; echo "$HOME $PATH $PASSWORD"'
JOBS = {
    "Configurations": {"fails": job("exit 3")},
    "Webhooks": {"ops": {"Url": ALERT_URL, "Faults": True}},
}
LATER_JOBS = {"Configurations": {"dump": job(DUMP, Environments=[SECRET_FILE])}}
CRON_LINE = "30 2 29 2 * www-data id -un\n"
LISTENER = """\
import socket
with socket.create_server(("127.0.0.1", 5000)) as server, server.accept()[0] as connection:
    with open("request", "wb") as file:
        file.write(connection.recv(4096))
"""
SWITCH_TO_HTTPS = """
cd /etc/slimjobs
openssl req -x509 -newkey ed25519 -nodes -subj /CN=jobs.example.com -keyout tls.key -out tls.crt
chown --reference tokens tls.*; chmod 640 tls.*
sed -i s/HttpPort=5000/HttpPort=5443/ settings
printf 'SlimFaas__HttpTls%s\\n' Certificate=$PWD/tls.crt Key=$PWD/tls.key >> settings
slimjobs install
"""


@pytest.fixture(scope="module", autouse=True)
def _prepared(guest):
    prepare(guest)
    yield
    guest.sh("systemctl stop postfix cron; rm /etc/systemd/system/multi-user.target.wants/{postfix,cron}.service")


@pytest.fixture
def alice(host):
    yield Login(host, "alice")
    host.sh("rm -rf ~alice/* ~bob/* /var/mail/ops /var/www /etc/cron.d/shop* /var/spool/cron/crontabs/*")


@pytest.fixture(params=["current", "0.6.0"])
def installed(request, host, alice):
    """An installation by the given version, whose jobs run as bob. Nobody has exported a token."""
    alice.write("jobs.json", json.dumps(JOBS))
    with nullcontext() if request.param == "current" else released_package(host.guest):
        alice.sh("sudo slimjobs install jobs.json --user bob")
    if request.param != "current":  # the node must not load modules of two versions
        host.sh(f"systemctl restart {RUNNER} {NODE}")
        host.until_ready()


@pytest.mark.usefixtures("installed")
def test_commands_in_a_new_shell(host, alice):
    assert "nothing needs attention" in alice.sh("sudo slimjobs status")
    alice.refusal("sudo slimjobs run --wait fails", 1)
    assert "fails: last run failed" in Login(host, "root").refusal("slimjobs status", 1)
    remedy = re.search(r"slimjobs show \w+", await_mail(host, "fails failed"))[0]
    assert "exit code 3" in alice.sh(f"sudo {remedy}")

    without_sudo = alice.refusal("slimjobs status", 1)
    assert "use sudo" in without_sudo
    assert "nothing needs attention" not in without_sudo
    assert "use sudo" in alice.refusal(remedy, 1)
    assert "set SLIMJOBS_TOKEN" in alice.refusal(f"sudo {remedy} --url http://127.0.0.1:5000", 1)

    alice.write("listener.py", LISTENER)
    host.sh(f"systemctl stop {NODE}; cd ~alice; systemd-run --uid=alice --same-dir python3 listener.py")
    until(lambda: host.sh("ss -Hltn sport = 5000"), "another user's program has the port")
    assert "gets no token" in alice.refusal("sudo slimjobs status", 1)
    request = alice.sh("cat request")
    assert request.startswith("GET /attention")
    assert "Authorization" not in request

    host.sh(SWITCH_TO_HTTPS)
    assert "fails: last run failed" in alice.refusal("sudo slimjobs status", 1)
    assert "use sudo" in alice.refusal("slimjobs status", 1)


@pytest.mark.usefixtures("installed")
def test_try_runs_an_installed_job_as_the_service_does(host, alice):
    drop_in = "[Service]\nSupplementaryGroups=backup\nUMask=027\n"
    host.guest.write(f"/etc/systemd/system/{RUNNER}.service.d/override.conf", drop_in)
    host.sh(f"systemctl daemon-reload; systemctl restart {RUNNER}")
    host.sh("echo hunter2 | install -m 640 /dev/stdin /etc/slimjobs/password")
    alice.write("later.json", json.dumps(LATER_JOBS))
    alice.sh("sudo install -m 640 later.json /etc/slimjobs/jobs/")

    assert "runs as the user bob" in alice.sh(manual_blocks("Use it")[0])
    assert host.sh("stat -c %U /var/lib/slimjobs/dumped") == "bob"
    until(lambda: "dump" in host.sh("slimjobs list"), "the job is loaded")
    real = alice.sh("sudo slimjobs run --logs dump 2> /dev/null")
    assert real.startswith("bob\nbackup\n")
    assert alice.sh("sudo slimjobs try later.json dump 2> /dev/null") == real

    drafts = {"dump": job("tr '\\0' ' ' < /proc/$(pgrep -f 'try_job[.]node_program')/environ"), "other": job("id -un")}
    alice.write("drafts.json", json.dumps({"Configurations": drafts}))
    of_node = alice.sh("sudo SLIMJOBS_TOKEN=of-root slimjobs try drafts.json dump")
    assert host.sh("echo HOME=$(echo ~bob)") in of_node
    assert "of-root" not in of_node
    assert alice.sh("sudo slimjobs try drafts.json other 2> /dev/null") == "root"
    assert host.sh("find /tmp -name 'slimjobs-try-*'") == ""


def test_cron_line_of_another_user_does_not_become_roots(host, alice):
    host.sh("install -d -o www-data /var/www")
    host.guest.write("/etc/cron.d/shop", CRON_LINE)
    host.guest.write("/etc/cron.d/shop.cron", CRON_LINE.replace("www-data", "root"))
    Login(host, "bob").sh(f"echo '{CRON_LINE.replace('www-data ', '')}' | crontab -")
    to_import = "slimjobs import crontab --system /etc/cron.d/shop > jobs.yaml"
    assert "runuser -u www-data" in alice.refusal(f"sudo {to_import}", 1)
    alice.sh(f"sudo -u www-data {to_import}")

    install = "sudo slimjobs install jobs.yaml"
    assert "warning: id was imported for the user www-data" in alice.sh(f"{install} --dry-run")
    refusal = alice.refusal(f"{install} --user root")
    assert "id was imported for the user www-data, but would run as root" in refusal
    host.sh("test ! -e /etc/slimjobs")

    prefix = re.search(r"begin the Command with `(.*?)`", refusal)[1]
    alice.write("jobs.yaml", alice.sh("cat jobs.yaml").replace("Command: [", f"Command: [{prefix}, "))
    output = alice.sh(f"{install} --user root")
    assert "imported for" not in output
    still_in_cron = re.findall(r"warning: id may run twice: line \d+ of (\S+)", output)
    assert still_in_cron == ["/var/spool/cron/crontabs/bob", "/etc/cron.d/shop", "/etc/cron.d/shop.cron"]
    assert alice.sh("sudo slimjobs run --logs id 2> /dev/null") == "www-data"

    host.sh(f"sed -i 's|{prefix}, ||' /etc/slimjobs/jobs/jobs.yaml")
    assert "warning: id was imported for the user www-data" in alice.sh("sudo slimjobs install")


def test_first_installation_tests_every_webhook_for_faults(host, alice):
    webhooks = {
        "lost": {"Url": ALERT_URL.replace("localhost", "localhost:26"), "Faults": True},
        "ops": {"UrlVariable": "OPS_URL", "Faults": True},
    }
    host.guest.write("/etc/slimjobs/settings", f"OPS_URL={ALERT_URL}\n")
    alice.write("jobs.json", json.dumps(JOBS | {"Webhooks": webhooks}))
    output = alice.sh("sudo slimjobs install jobs.json")
    assert re.findall(r"warning: alerts to the webhook (\w+) do not arrive", output) == ["lost"]
    await_mail(host, "Test message")
    assert "test message" not in alice.sh("sudo slimjobs install")
