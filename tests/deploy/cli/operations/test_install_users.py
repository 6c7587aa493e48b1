"""Who can open the files of an installation, below a temporary root. The kernel judges that, through `test -r`."""

import os
import re
import shutil
import subprocess

import pytest

from slimjobs.deploy.cli.operations.install import conversion, data_directory, services
from slimjobs.deploy.cli.operations.install.layout import NODE
from slimjobs.deploy.cli.operations.install.probes import probe_services
from slimjobs.deploy.cli.operations.install.steps import Run, SetAccess
from slimjobs.deploy.exits import CommandError
from tests.compatibility.releases import RELEASES
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.deploy.cli.support.machine import as_root, temporary_machine
from tests.support.ports import free_port

pytestmark = as_root

JOBS_USER, NODE_USER, GROUP = "nobody", "bin", "daemon"
BOTH = {JOBS_USER, NODE_USER}
CONVERT = (None, None, None, True)
SECRETS = """
Configurations:
  push:
    Command: [env]
    Hook: {{Signature: GitHub, SecretFile: {hook}}}
    Environments: [{{name: A, valueFrom: {{file: {job}}}}}]
"""


@pytest.fixture
def machine():
    with temporary_machine() as made:
        unpack_released(made)
        yield made


def unpack_released(machine):
    """The installation of 0.6.0, with a secret of a hook and one of a job."""
    layout = machine.layout
    for folder in ("etc", "var"):
        shutil.rmtree(machine.root / folder, ignore_errors=True)
    next(each for each in RELEASES if str(each) == "93083be").unpack("installed.tar.gz", machine.root)
    for file in (each for each in machine.root.glob("etc/**/*") if each.is_file()):
        text = re.sub(r"/(etc|var/lib)/slimjobs", rf"{machine.root}\g<0>", file.read_text())
        file.write_text(text.replace("User=slimjobs", f"User={JOBS_USER}"))
    name_secrets(machine, *(machine.write(f"etc/slimjobs/{name}", "hunter2") for name in ("hook", "password")))
    sh(f"chgrp -R {GROUP} {layout.etc}; chmod -R o= {layout.etc}; chmod 2750 {layout.etc} {layout.jobs}")
    sh(f"chown -R {JOBS_USER} {layout.state}; chmod 700 {layout.state}")


def name_secrets(machine, hook, job):
    machine.write("etc/slimjobs/jobs/push.yaml", SECRETS.format(hook=hook, job=job))


def add_settings(machine, *lines):
    with machine.layout.settings.open("a") as file:
        file.writelines(f"{line}\n" for line in lines)


def sh(script):
    subprocess.run(["sh", "-ec", script], check=True)


def readers(path):
    def can_read(user, group):
        return subprocess.call(["test", "-r", path], user=user, group=group, extra_groups=[GROUP]) == 0

    return {user for user, group in ((JOBS_USER, GROUP), (NODE_USER, NODE_USER)) if can_read(user, group)}


def assert_separated(layout):
    for path in (layout.tokens, layout.alert_url, layout.etc / "hook", layout.jobs / "jobs.yaml"):
        assert readers(path) == {NODE_USER}, path
    assert readers(layout.data) == readers(layout.data / "identity") == {NODE_USER}
    assert readers(layout.etc / "password") == BOTH
    assert readers(layout.settings) == set()
    assert re.findall("SlimData__Directory=(.*)", layout.settings.read_text()) == [str(layout.data)]


@pytest.mark.slow
def test_conversion_can_be_completed_after_each_step(machine):
    layout = machine.layout
    data = {each.name: each.read_bytes() for each in (layout.state / "data").iterdir()}
    for done in range(1, sum(not isinstance(each, Run) for each in machine.plan(*CONVERT).steps)):
        unpack_released(machine)
        machine.install(*CONVERT, count=done)
        machine.install()
        assert_separated(layout)
        assert {each.name: each.read_bytes() for each in layout.data.iterdir()} == data
        assert [each for each in machine.plan(*CONVERT).steps if not isinstance(each, Run)] == []


def test_run_that_starts_after_the_checks_keeps_its_runner(machine, monkeypatch):
    commands = []
    monkeypatch.setattr(services, "is_running", lambda _: True)
    monkeypatch.setattr(Run, "apply", lambda step: commands.append(step.command[1:]))
    (stop,) = (each for each in machine.plan(*CONVERT).steps if isinstance(each, conversion.StopIdleServices))
    assert list(stop.problems()) == []
    (file,) = machine.layout.runner.glob("objects/greet-*")
    file.write_text(file.read_text().replace('"stage":"Succeeded"', '"stage":"Running"'))
    with pytest.raises(CommandError, match="active runs of greet;"):
        stop.apply()
    assert commands == [("stop", NODE), ("start", NODE)]


def test_runner_gets_no_variable_that_may_be_a_secret(machine):
    kept = ["DOCKER_HOST=unix:///run/x", "slimfaas__graceseconds=5", "PATH=/bin"]
    add_settings(machine, "OPS_URL='hunter2\nPATH=hunter2'", "# hunter2", "DOCKER_HUB_SECRET=hunter2", *kept)
    machine.install(*CONVERT)
    assert set(kept) < set(machine.layout.runner_settings.read_text().splitlines())
    assert "hunter2" not in machine.layout.runner_settings.read_text()
    assert machine.layout.settings.read_text().count("hunter2") == 4


@pytest.mark.parametrize("is_passed", [False, True])
def test_proxy_reaches_the_runner_only_if_jobs_get_it(machine, is_passed):
    line = 'https_proxy="http://ada:hunter2@proxy"'
    add_settings(machine, line, *(["SlimFaas__PassProxyVariables=true"] if is_passed else []))
    machine.install(*CONVERT)
    assert line in machine.layout.settings.read_text()
    assert (line in machine.layout.runner_settings.read_text()) is is_passed


def test_key_of_the_jobs_user_goes_to_the_node_and_the_certificate_to_both(machine):
    key, certificate = (machine.write(f"etc/slimjobs/tls/{name}", "") for name in ("key", "crt"))
    sh(f"chown {JOBS_USER} {key} {certificate}; chmod 600 {key} {certificate}")
    add_settings(machine, f"SlimFaas__HttpTlsKey={key}", f"SlimFaas__HttpTlsCertificate={certificate}")
    machine.install(*CONVERT)
    assert (readers(key), readers(certificate)) == ({NODE_USER}, BOTH)


@pytest.mark.parametrize(
    ("script", "message"),
    [
        ("mv data old; ln -s $outside data", "data is a link"),
        ("ln -s $outside data/folder", "data/folder is a link"),
        ("ln -sf $outside/jobs.yaml data/lock", "data/lock is a link"),
        ("ln $outside/jobs.yaml data/hard", "data/hard is a link"),
        ("mkdir ../slimjobs-node; cp -a data ../slimjobs-node", "move the one away"),
    ],
)
def test_data_that_cannot_be_taken_over_is_refused(machine, script, message):
    steps = machine.plan(*CONVERT).steps
    sh(f"cd {machine.layout.state}; outside={machine.jobs.parent}; {script}")
    assert message in machine.refusal(*CONVERT)

    def apply_earlier_plan():
        for step in steps:
            if isinstance(step, data_directory.MoveData | data_directory.GiveFolder):
                step.apply()

    with pytest.raises(OSError, match=r"is a link|not empty"):
        apply_earlier_plan()
    assert (machine.jobs.owner(), machine.jobs.parent.owner()) == ("root", "root")


def test_conversion_without_the_log_is_refused(machine):
    sh(f"cd {machine.layout.state}; mv data renamed")
    assert "data has no event log" in machine.refusal(*CONVERT)


def test_link_of_a_job_changes_no_permission(machine):
    link, hook = machine.layout.state / "password", machine.layout.etc / "hook"
    sh(f"ln -s {hook} {link}; chown -h {JOBS_USER} {link}")
    name_secrets(machine, hook, link)
    machine.install(*CONVERT)
    assert readers(hook) == {NODE_USER}


def test_data_directory_elsewhere_stays_there_if_only_root_can_replace_it(machine):
    folder = machine.root / "srv/100% data"
    folder.parent.mkdir()
    (machine.layout.state / "data").rename(folder)
    add_settings(machine, f"SlimData__Directory={folder.parent}")
    assert "also used for other files" in machine.refusal(*CONVERT)
    add_settings(machine, f"SlimData__Directory={folder}")
    shutil.chown(folder.parent, JOBS_USER)
    assert "could be replaced" in machine.refusal(*CONVERT)
    shutil.chown(folder.parent, "root")
    machine.install(*CONVERT)
    assert readers(folder) == readers(folder / "identity") == {NODE_USER}
    assert f'ReadWritePaths="-{folder.parent}/100%% data"' in (machine.layout.units / NODE).read_text()


@pytest.mark.slow
def test_relative_data_directory_is_made_absolute_before_the_node_changes_its_folder(machine):
    add_settings(machine, "SlimData__Directory=data")
    machine.install(*CONVERT, count=1)
    assert f"SlimData__Directory={machine.layout.state}/data\n" in machine.layout.settings.read_text()
    machine.install(*CONVERT)
    assert_separated(machine.layout)


@pytest.mark.slow
@pytest.mark.parametrize("was_converted", [False, True])
@pytest.mark.parametrize("gids", [(0, 0), (54321, 54322)], ids=["copy", "archive"])
def test_saved_files_and_restored_data_are_taken_over(machine, was_converted, gids):
    layout = machine.layout
    if was_converted:
        machine.install(*CONVERT)
    for path in (layout.etc, *layout.etc.rglob("*")):
        os.chown(path, 0, gids[path.group() == NODE_USER])
    sh(f"rm -r {layout.units} {layout.runner}; chown -R root: {layout.state.parent}")
    assert probe_services(machine.plan(layout.jobs, JOBS_USER)) == ([], [])
    machine.install(layout.jobs, JOBS_USER)
    assert_separated(layout)


@pytest.mark.slow
@pytest.mark.parametrize("stage", ["before", "during", "after"])
def test_unreadable_jobs_file_is_refused_with_a_remedy_around_the_conversion(machine, stage):
    if stage == "after":
        machine.install(*CONVERT)
    file, arguments = machine.layout.jobs / "jobs.yaml", CONVERT if stage == "during" else ()
    file.chmod(0o600)
    denial, remedy = probe_services(machine.plan(*arguments)).problems
    assert f"{JOBS_USER if stage == 'before' else NODE_USER} cannot read {file} (Permission denied)" in denial
    sh(remedy.partition(":")[2].replace("sudo ", ""))
    assert probe_services(machine.plan(*arguments)) == ([], [])


@pytest.mark.slow
def test_every_file_of_the_services_is_probed_with_the_groups_of_drop_ins(machine):
    layout = machine.layout
    names = [f"SlimFaas__HttpTls{each}" for each in ("Certificate", "Key")]
    names += [f"SlimData__Tls{each}" for each in ("Certificate", "Key", "Authority")]
    files = [machine.write(name, "") for name in names]
    add_settings(machine, *(f"{each.name}={each}" for each in files))
    files += [layout.tokens, layout.alert_url, layout.etc / "hook", layout.etc / "password"]
    for file in (*files, layout.state / "data/identity", layout.runner / "stored-output.db"):
        sh(f"chown root:sys {file}; chmod 640 {file}")
    denied = re.findall(r"cannot [a-z ]+ (/\S+)", "\n".join(probe_services(machine.plan()).problems))
    assert sorted(denied) == sorted(map(str, [*files, layout.state / "data", layout.runner]))
    machine.write(f"etc/systemd/system/{NODE}.d/groups.conf", "[Service]\nSupplementaryGroups=sys\n")
    denied = re.findall(r"cannot [a-z ]+ (/\S+)", "\n".join(probe_services(machine.plan()).problems))
    assert denied == [str(layout.etc / "password"), str(layout.runner)]


@pytest.mark.slow
def test_tokens_and_certificate_that_would_keep_the_node_down_are_refused(machine):
    pem = machine.write("etc/slimjobs/tls.pem", "hunter2")
    machine.layout.tokens.write_text("admin:hunter2\n")
    add_settings(machine, f"SlimFaas__HttpPort={free_port()}")
    add_settings(machine, f"SlimFaas__HttpTlsKey={pem}", f"SlimFaas__HttpTlsCertificate={pem}")
    done = slimjobs_in_process("install", "--dry-run")
    assert done.returncode == 2
    assert [word for word in ("tokens", "tls.pem", "hunter2") if word in done.stderr] == ["tokens", "tls.pem"]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["home/secret", "etc/slimjobs/password"], ids=["elsewhere", "shared-with-a-job"])
def test_secret_that_stays_open_to_jobs_gets_a_warning(machine, name):
    name_secrets(machine, secret := machine.write(name, "x"), machine.layout.etc / "password")
    plan = machine.plan(*CONVERT)
    problems, (warning,) = probe_services(plan)
    assert (problems, warning.startswith(f"jobs can read {secret},")) == ([], True)
    assert secret not in [each.path for each in plan.steps if isinstance(each, SetAccess)]


@pytest.mark.slow
def test_conversion_names_the_files_that_would_be_out_of_reach(machine):
    layout = machine.layout
    name_secrets(machine, machine.write("tmp/hook", "x"), machine.write("etc/slimjobs/jobs/password", "x"))
    add_settings(machine, f"SlimData__BackupDirectory={machine.jobs.parent}")
    problems = "\n".join(probe_services(machine.plan(*CONVERT)).problems)
    assert f"move the files that jobs need to {layout.etc}" in problems
    assert "tmp/hook (the node has temporary folders of its own)" in problems
    assert f"{NODE_USER} cannot write in {machine.jobs.parent}" in problems
    assert "is the user of the node" in machine.refusal(None, NODE_USER)


@pytest.mark.slow
@pytest.mark.parametrize("mode", [0o644, 0o600])
def test_originals_with_secrets_get_a_warning_if_jobs_can_read_them(mode):
    with temporary_machine() as machine:
        machine.jobs.write_text("Webhooks: {own: {Url: 'https://example.com/hunter2'}}")
        files = [machine.jobs, machine.alert_url]
        for each in files:
            each.chmod(mode)
        problems, warnings = probe_services(machine.plan(machine.jobs, JOBS_USER, machine.alert_url))
    expected = [f"jobs can read {each}" for each in files if mode == 0o644]
    assert (problems, [each.partition(",")[0] for each in warnings]) == ([], expected)


@pytest.mark.slow
def test_conversion_names_a_private_ca_and_a_relative_file_that_the_node_would_lose(machine):
    authority = machine.write("var/lib/slimjobs/ca.pem", "")
    add_settings(machine, f"SSL_CERT_FILE={authority}", "SlimFaas__AccessTokenFile=tokens")
    problems = "\n".join(probe_services(machine.plan(*CONVERT)).problems)
    assert f"{NODE_USER} cannot read {authority}" in problems
    assert "name them by their absolute paths" in problems
