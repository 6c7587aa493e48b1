"""The plan and the checks of `slimjobs install`, below a temporary root. tests/e2e/host runs it under systemd."""

import os
import re
import shutil
import socket
import sys
from pathlib import Path

import pytest

from slimjobs.core.configuration.document.jobs import read_texts
from slimjobs.core.configuration.document.texts import ConfigurationText
from slimjobs.core.node.configuration.files import load_path
from slimjobs.deploy.cli.operations.install import units
from slimjobs.deploy.cli.operations.install.crontabs import duplicates
from slimjobs.deploy.cli.operations.install.layout import NODE, RUNNER, Layout
from slimjobs.deploy.cli.operations.install.package import Package
from slimjobs.deploy.cli.operations.install.root_files import tree_weakness
from slimjobs.deploy.cli.operations.install.settings_file import node_settings, variables_in
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.deploy.cli.support.machine import JOBS, URL, as_root, temporary_machine
from tests.support.ports import free_port

UNITS = Path(__file__).resolve().parents[4] / "deploy/systemd"


@pytest.fixture
def machine():
    with temporary_machine() as made:
        yield made


@pytest.fixture
def listener(machine):
    """It has the port of the machine's settings."""
    with socket.create_server(("127.0.0.1", free_port())) as server:
        machine.write("etc/slimjobs/settings", f"SlimFaas__HttpPort={server.getsockname()[1]}\nPASSWORD=hunter2")
        yield server


def dry_run(*arguments):
    return slimjobs_in_process("install", "--dry-run", *map(str, arguments))


def directives(text):
    return {line for line in text.splitlines() if line and not line.startswith("#")}


@pytest.mark.parametrize("name", [NODE, RUNNER])
def test_units_agree_with_those_for_manual_installation(name):
    program, settings = Path("/opt/slimjobs/bin/slimjobs"), node_settings({}, Layout())
    installed = directives(units.single_user_unit_texts(Layout(), program, "slimjobs", settings)[name])
    shipped = directives((UNITS / name).read_text())
    assert {line.split("=")[0] for line in shipped - installed} == {"ExecStart", "Environment"}
    assert {line for line in shipped - installed if "Exec" not in line} == {"Environment=SlimFaas__GraceSeconds=30"}
    added = {line.split("=")[0] for line in installed - shipped if line != f"Wants={RUNNER}"}
    assert added == {"ExecStart", "EnvironmentFile", "SupplementaryGroups", "StateDirectoryMode"}
    assert {"Wants=network-online.target", "Restart=always", "RestartSec=5"} <= shipped


@pytest.mark.slow
@as_root
def test_job_for_a_container_gets_a_warning_without_an_orchestrator(machine, listener):
    listener.close()
    jobs = machine.write("home/jobs.yaml", "Configurations:\n  boxed: {Image: alpine, Command: [sh]}\n")
    done = dry_run(jobs, "--user", "root")
    assert "warning: boxed: Image makes its runs fail, since no orchestrator was chosen" in done.stderr


@pytest.mark.slow
@as_root
def test_program_outside_the_services_path_gets_a_warning(machine, listener):
    listener.close()
    jobs = machine.write("home/jobs.yaml", "Configurations:\n  found: {Command: [sh]}\n  lost: {Command: [no-such]}\n")
    done = dry_run(jobs, "--user", "root")
    assert (done.returncode, re.findall(r"the program of (\w+) is not in", done.stderr)) == (0, ["lost"])


@pytest.mark.slow
@as_root
def test_dry_run_prints_the_steps_without_secrets_and_changes_nothing(machine, listener):
    listener.close()
    before = machine.files()
    done = dry_run(machine.jobs, "--user", "root", "--alert-url-file", machine.alert_url)
    assert done.returncode == 0, done.stderr
    for expected in ("SlimFaas__TrustedNetworks=none", "User=root", "Faults: true", f"run: systemctl restart {NODE}"):
        assert expected in done.stdout
    assert f"restart {RUNNER}" not in done.stdout
    assert not re.search("hunter2|[0-9a-f]{64}", done.stdout + done.stderr)
    assert machine.files() == before


@as_root
@pytest.mark.slow
def test_all_failed_checks_are_listed_together(machine, listener):
    closed, secret = machine.write("closed/file", "").parent, machine.write("secret", "x")
    closed.chmod(0o700)
    secret.chmod(0o600)
    machine.write("opt/lib/module.py", "").chmod(0o664)
    machine.write("etc/cron.d/shop", "# the dump\n0 1 * * * nobody ./dump shop\n0 1 * * * daemon ./dump shop\n")
    machine.write("etc/cron.d/shop.disabled", "0 1 * * * nobody ./dump shop\n")
    machine.jobs.write_text(f"""
        Configurations:
          dump: {{Command: [./dump, shop]}}
          fine: {{Command: [./fine], WorkingDirectory: {machine.root}}}
          other:
            Command: [env]
            WorkingDirectory: {closed}
            Environments: [{{name: A, valueFrom: {{file: {secret}}}}}]
        Schedules: {{dump: [{{Schedule: "@daily"}}]}}
        Webhooks: {{ops: {{UrlFile: url}}}}
    """)
    done = dry_run(machine.jobs, "--user", "nobody")
    expected = [
        "warning: dump may run twice: line 3 of .*/cron.d/shop has its command, for the user daemon",
        "warning: dump may run twice: line 1 of .*/cron.d/shop.disabled has",
        "opt/lib/module.py is writable by its group",
        f"the port {listener.getsockname()[1]} is in use",
        "dump would run twice: line 2 of .*/cron.d/shop has",
        "cannot execute .*/var/lib/slimjobs/dump .*give it a WorkingDirectory",
        f"cannot enter {closed} .Permission denied., which is the WorkingDirectory of other",
        f"cannot read {secret} .Permission denied., which is a secret file of other",
        "give that user access",
        "the user bin cannot read .*/var/lib/slimjobs-node/url .No such file",
        "name them by their absolute paths",
        "nothing was changed",
    ]
    assert done.returncode == 2
    for pattern, line in zip(expected, done.stderr.splitlines(), strict=True):
        assert re.search(pattern, line), done.stderr


@as_root
@pytest.mark.parametrize(
    ("folder_mode", "script", "failure"),
    [
        (0o700, "echo []", "{python}: Permission denied"),
        (0o755, "echo Traceback >&2; echo No module named trio >&2; exit 1", "No module named trio"),
        (0o755, "exit 3", "exit code 3"),
        (0o755, 'echo "$(id -un) in $(id -Gn | grep -ow -e daemon -e root)" >&2; exit 1', "nobody in daemon"),
    ],
    ids=["closed-folder", "missing-module", "no-message", "user-and-groups"],
)
def test_python_that_the_user_cannot_run_is_refused(machine, listener, folder_mode, script, failure):
    listener.close()
    python = machine.write_script("own/python", script)
    python.parent.chmod(folder_mode)
    machine.package = machine.package._replace(interpreter=python)
    done = dry_run(machine.jobs, "--user", "nobody")
    assert done.returncode == 2
    assert f"the user nobody cannot run the package ({failure.format(python=python)}); as root and" in done.stderr


@as_root
def test_python_that_the_user_can_change_is_refused(machine, listener):
    listener.close()
    python = machine.write_script("own/python", "exit 1")
    shutil.chown(python.parent, "nobody")
    machine.package = machine.package._replace(interpreter=python)
    done = dry_run(machine.jobs, "--user", "nobody")
    assert done.returncode == 2
    assert f"{python.parent} belongs to the user nobody, but only root may change the package" in done.stderr


def test_running_package_has_this_python_and_all_code_that_it_imports():
    package = Package.running()
    assert (package.interpreter, package.program.is_file()) == (Path(sys.executable), True)
    for module in (os, pytest, units):
        assert any(map(Path(module.__file__).is_relative_to, package.folders)), module


@as_root
def test_machine_without_systemd_is_refused(machine):
    machine.layout.systemd_marker.rmdir()
    done = dry_run(machine.jobs)
    assert (done.returncode, "does not run systemd" in done.stderr) == (2, True)


@as_root
@pytest.mark.parametrize(
    ("files", "is_enforced"),
    [
        ({}, False),
        ({"sys/fs/cgroup/cgroup.controllers": "cpu io pids"}, False),
        ({"sys/fs/cgroup/cgroup.controllers": "cpu memory pids"}, True),
        ({"sys/fs/cgroup/cgroup.controllers": "cpu memory pids", "proc/swaps": "Filename\n/swap\n"}, False),
    ],
)
def test_limits_are_enforced_where_the_kernel_allows_it(machine, files, is_enforced):
    for name, text in files.items():
        machine.write(name, text)
    assert machine.plan(machine.jobs).settings.enforce_resources is is_enforced


@as_root
@pytest.mark.parametrize(
    ("files", "argument", "webhooks"),
    [
        ({"jobs.yaml": JOBS}, "jobs.yaml", ["alerts"]),
        ({"jobs.conf": '{"Configurations": {"dump": {}}} // mine'}, "jobs.conf", ["alerts"]),
        ({"a.yml": JOBS, "b.json": '{"Webhooks": {"alerts": {"Url": "http://x"}}}'}, "", ["alerts", "alerts-2"]),
        ({"a.yaml": JOBS + "Webhooks: {ops: {UrlFile: URL_FILE, Faults: true}}"}, "a.yaml", ["ops"]),
    ],
)
def test_alert_url_becomes_a_webhook_beside_the_unchanged_files(machine, files, argument, webhooks):
    layout = machine.layout
    written = [
        machine.write(f"in/{name}", text.replace("URL_FILE", str(layout.alert_url))) for name, text in files.items()
    ]
    for _ in range(2):
        machine.install(machine.root / "in" / argument, "root", machine.alert_url)
        loaded = load_path(layout.jobs).configuration
        assert ("dump" in loaded.definitions, sorted(loaded.webhooks)) == (True, webhooks)
        assert (loaded.webhooks[webhooks[-1]].url.text, loaded.webhooks[webhooks[-1]].faults) == (
            str(layout.alert_url),
            True,
        )
    assert {path.read_bytes() for path in written} <= {path.read_bytes() for path in layout.jobs.iterdir()}
    assert layout.alert_url.read_text() == f"{URL}\n"
    assert [path for path in (layout.etc, *layout.etc.rglob("*")) if path.stat().st_mode & 0o027] == []


@as_root
def test_new_alert_url_changes_the_format_but_keeps_edits(machine):
    alerts, slack = machine.layout.alerts, machine.write("slack", "https://hooks.slack.com/services/x")
    machine.install(machine.jobs, "root", slack)
    assert "Format: Slack" in alerts.read_text()
    machine.install(None, None, machine.alert_url)
    assert "Slack" not in alerts.read_text()
    alerts.write_text(edited := f"{alerts.read_text()}    OutputLines: 20\n")
    machine.install(None, None, machine.alert_url)
    assert alerts.read_text() == edited


@pytest.mark.slow
@as_root
def test_installation_can_be_repeated_after_each_step(machine):
    def outcome():
        files = {path: re.sub(rb"[0-9a-f]{64}", b"TOKEN", content) for path, content in machine.files().items()}
        for folder in ("etc", "var"):
            shutil.rmtree(machine.root / folder, ignore_errors=True)
        return files

    arguments = (machine.jobs, "nobody", machine.alert_url)
    count = len(machine.plan(*arguments).steps)
    machine.install(*arguments)
    expected = outcome()
    for done in range(count):
        machine.install(*arguments, count=done)
        machine.install(*arguments)
        assert outcome() == expected, done


@as_root
def test_repeat_renews_the_units_and_keeps_everything_else(machine):
    assert "give the configuration" in machine.refusal()
    machine.install(machine.jobs, "nobody", machine.alert_url)
    machine.write("etc/slimjobs/settings", "SlimFaas__HttpPort=5050\n")
    machine.write("etc/slimjobs/tokens", "")
    machine.write("etc/slimjobs/jobs/jobs.yaml", f"{JOBS}# edited\n")
    machine.write("var/lib/slimjobs/data/log", "")
    before = machine.files()
    machine.write(f"etc/systemd/system/{RUNNER}", f"{units.MARK}\n[Service]\nUser=nobody\n")
    machine.install()
    derived = machine.layout.runner_settings
    assert directives(derived.read_text()) == {"SlimFaas__HttpPort=5050"}
    assert machine.files() == before | {derived: derived.read_bytes()}
    assert "differs from the configuration" in machine.refusal(machine.jobs)
    assert "installed for the user nobody" in machine.refusal(None, "root")


@as_root
@pytest.mark.parametrize(
    ("name", "text", "message"),
    [
        (f"etc/systemd/system/{NODE}", "[Service]\nUser=slimjobs\n", "not written by this command; follow"),
        (f"usr/lib/systemd/system/{RUNNER}", "", "not written by this command; follow"),
        (f"etc/systemd/system/{NODE}.d/override.conf", "[Service]\nUser=root\n", "overrides User"),
        ("var/lib/slimjobs/data/lock", "", "has data that this command did not create"),
        ("etc/slimjobs/jobs/other.json", "{}", "differs from the configuration"),
        ("etc/slimjobs/settings", "# mine\n\nexport A=b\n", "settings:3: expected NAME=VALUE"),
        ("etc/slimjobs/settings", "SlimFaas__HttpPort=0", "needs a fixed port"),
        ("etc/slimjobs/settings", "SlimFaas__HttpPort=5050 # mine", "is not valid"),
        ("home/jobs.yaml", "Configurations: {a: {Comand: []}}", "home/jobs.yaml: $.Configurations.a.Comand"),
        ("home/jobs.yaml", "", "is empty"),
        ("home/alert-url", "me:hunter2@localhost", "is invalid: expected an http"),
    ],
)
def test_refusals(machine, name, text, message):
    machine.write(name, text)
    refusal = machine.refusal(machine.jobs, None, machine.alert_url)
    assert message in refusal
    assert "hunter2" not in refusal


@as_root
def test_wrong_arguments(machine):
    for user in ("", "a\nExecStartPre=x", "%u"):
        assert "expected the name of a user" in machine.refusal(machine.jobs, user)
    assert "there is no user" in machine.refusal(machine.jobs, "no-such-user")
    assert "No such file" in machine.refusal(machine.root / "missing.yaml")
    assert "has no .json" in machine.refusal(machine.root / "opt")
    assert "hunter2" not in machine.refusal(machine.jobs, None, Path(URL))
    os.mkfifo(machine.root / "pipe")
    assert "not a regular file" in machine.refusal(machine.root / "pipe")


@as_root
def test_links_of_the_user_are_not_followed(machine):
    (machine.root / "in").mkdir()
    links = {"folder": machine.jobs.parent, "in/jobs.yaml": machine.jobs, "url": Path("home/alert-url")}
    for name, target in links.items():
        (machine.root / name).symlink_to(target)
    requests = [
        (machine.root / "folder/jobs.yaml", "nobody"),
        (machine.root / "in", "nobody"),
        (machine.jobs, "nobody", machine.root / "url"),
    ]
    for request in requests:
        assert "dump" in machine.plan(*request).configuration.definitions
    for name in links:
        os.lchown(machine.root / name, 65534, -1)
    for request in requests:
        assert "is a link of the user nobody" in machine.refusal(*request)


@as_root
@pytest.mark.parametrize(
    "name", ["etc", "etc/slimjobs", "etc/slimjobs/settings", "etc/systemd/system", "etc/needrestart"]
)
def test_places_that_the_user_can_change_are_refused(machine, name):
    machine.install(machine.jobs, "nobody")
    shutil.chown(machine.root / name, "nobody")
    assert f"{machine.root / name} belongs to the user nobody" in machine.refusal()


@as_root
def test_package_is_judged_through_its_links(machine):
    target = machine.write("elsewhere/lib/module.py", "")
    (machine.root / "opt/lib").symlink_to("../elsewhere/lib")
    (machine.root / "opt/loop").symlink_to(".")
    assert tree_weakness(machine.package.folders) is None
    for path in (target, target.parent.parent):
        shutil.chown(path, "nobody")
        assert tree_weakness(machine.package.folders) == f"{path} belongs to the user nobody"
        shutil.chown(path, "root")
    (machine.root / "shared").mkdir()
    (machine.root / "shared").chmod(0o1777)
    assert tree_weakness([machine.root / "shared/missing"]).endswith("shared is writable by everybody")


def test_settings_are_read_as_systemd_reads_them():
    text = '; one\n # two\nA=1 \n\n B = "x \\" y"\r\nC=\'a\\b\'\nD=long\\\nline\nE=\nA=2'
    assert variables_in(text, Layout()) == {"A": "2", "B": 'x " y', "C": "a\\b", "D": "longline", "E": ""}


CRONTAB = r"""MAILTO=ops
30 2 * * * pg_dump shop | gzip > shop-$(date +\%F).gz
  * * * * *	/usr/bin/php artisan schedule:run >> /dev/null 2>&1
@daily mail -s 'a  b' ops%line one%line two
*/5 * * * * flock -n /tmp/lock sync-files >/dev/null 2>&1 # don't wait
0 1 * * mon cd /srv && ./report 2>/dev/null
0 2 * * * ./rotate > /dev/null 2> /dev/null
0 3 * * * a >/dev/null 2>&1;
0 3 * * * b 2>/dev/null 1>&2
0 3 * * * c 2>/dev/null >&2
0 3 * * * d >"/dev/null" 2>& 1
0 3 * * * e >| /dev/null 2>&1
"""


@pytest.mark.parametrize("options", [[], ["--no-adapt"]])
def test_imported_lines_are_found_until_they_are_commented_out(tmp_path, options):
    (tmp_path / "crontab").write_text(CRONTAB)
    imported = slimjobs_in_process("import", "crontab", *options, str(tmp_path / "crontab")).stdout
    configuration = read_texts([ConfigurationText(imported, may_be_yaml=True)]).configuration
    found = dict(duplicates(configuration, CRONTAB))
    assert (list(found), sorted(found.values())) == (list(range(2, 13)), sorted(configuration.schedules))
    others = "0 1 * * * pg_dump shop\n0 1 * * * slimjobs run rotate\n0 1 * * * ./rotate --all\n"
    assert list(duplicates(configuration, re.sub(r"(?m)^", "# ", CRONTAB) + "\n" + others)) == []
