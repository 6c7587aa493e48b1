"""What `slimjobs install` says about jobs that came from cron, and which webhooks it tests."""

import json
import re
import shlex

import pytest

from slimjobs.deploy.cli.operations.install.alert_tests import webhooks_to_test
from slimjobs.deploy.cli.operations.install.crontabs import crontab_problems, crontab_warnings
from slimjobs.deploy.cli.operations.install.imported_jobs import wrong_user_problems, wrong_user_warnings
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.deploy.cli.support.machine import URL, as_root, temporary_machine

pytestmark = as_root

SCRIPT = ["/bin/sh", "-c", "tidy-shop --all"]
RUNUSER = ["/usr/sbin/runuser", "-u", "daemon", "--"]
FROM_CRON = {"SHELL": "/bin/sh", "HOME": "/", "LOGNAME": "daemon"}


@pytest.fixture
def machine():
    with temporary_machine() as made:
        yield made


def jobs_file(machine, command=SCRIPT, variables=FROM_CRON):
    job = {"Command": command, "Environments": [{"name": name, "value": text} for name, text in variables.items()]}
    jobs = {"Configurations": {"tidy": job}, "Schedules": {"tidy": [{"Schedule": "@daily"}]}}
    return machine.write("home/jobs.json", json.dumps(jobs))


def verdicts(plan):
    return ["refused" for _ in wrong_user_problems(plan)] + ["warned" for _ in wrong_user_warnings(plan)]


@pytest.mark.parametrize(
    ("command", "user", "expected"),
    [
        (SCRIPT, "root", ["refused"]),
        (SCRIPT, "nobody", ["warned"]),
        (SCRIPT, "daemon", []),
        ([*RUNUSER, *SCRIPT], "root", []),
        ([*RUNUSER, *SCRIPT], "nobody", ["warned"]),
        (["sudo", "--user=daemon", *SCRIPT], "nobody", []),
        (["runuser", "-u", "root", "--", *SCRIPT], "root", ["refused"]),
        (["/bin/sh", "-c", "runuser -u daemon -- dump > file"], "root", ["refused"]),
    ],
)
def test_job_that_was_imported_for_another_user(machine, command, user, expected):
    assert verdicts(machine.plan(jobs_file(machine, command), user)) == expected


def test_repeated_installation_only_warns(machine):
    machine.install(jobs_file(machine), "root")
    assert verdicts(machine.plan()) == ["warned"]


def test_job_with_a_logname_of_its_own_was_not_imported(machine):
    assert verdicts(machine.plan(jobs_file(machine, variables={"LOGNAME": "tidy.log"}), "root")) == []


@pytest.mark.parametrize("options", [[], ["--no-adapt"]])
def test_output_of_the_import_names_its_user(machine, options):
    crontab = machine.write("crontab", "CRON_TZ=UTC\n@daily tidy\n@daily dump\n")
    machine.jobs.write_text(slimjobs_in_process("import", "crontab", *options, str(crontab)).stdout)
    (warning,) = wrong_user_warnings(machine.plan(machine.jobs, "nobody"))
    assert re.match("(tidy, dump|dump, tidy) were imported for the user root, but would run as nobody", warning)


@pytest.mark.parametrize(
    "command",
    [SCRIPT, [*RUNUSER, *SCRIPT], [*RUNUSER, "tidy-shop", "--all"], ["sh", "-c", shlex.join([*RUNUSER, *SCRIPT])]],
)
def test_lines_of_other_users_and_in_files_with_dots_are_warnings(machine, command):
    for name in ("tidy.cron", ".tidy", "#tidy#", "tidy~", "tidy.rpmsave", "tidy.rpmorig", "tidy.rpmnew"):
        machine.write(f"etc/cron.d/{name}", "@daily nobody tidy-shop --all\n")
    machine.write("etc/crontab", "@daily daemon tidy-shop\n@daily daemon tidy-shop --all\n")
    for name in ("daemon", "crontabs/bin", "crontabs/tmp.x1"):
        machine.write(f"var/spool/cron/{name}", "@daily tidy-shop --all\n")
    arguments = machine.plan(jobs_file(machine, command), "nobody").configuration, "nobody", machine.layout
    assert list(crontab_problems(*arguments)) == []
    assert re.findall(rf"line (\d) of {machine.root}(\S+)", "\n".join(crontab_warnings(*arguments))) == [
        ("1", "/var/spool/cron/daemon"),
        ("1", "/var/spool/cron/crontabs/bin"),
        ("2", "/etc/crontab"),
        ("1", "/etc/cron.d/tidy.cron"),
    ]


@pytest.mark.parametrize("period", ["1", "@monthly"])
def test_line_of_the_anacrontab_is_found(machine, period):
    machine.write("etc/anacrontab", f"# 1 5 old tidy-shop --all\n{period}\t10\ttidy\ttidy-shop --all\n")
    configuration = machine.plan(jobs_file(machine, SCRIPT), "root").configuration
    [problem] = crontab_problems(configuration, "root", machine.layout)
    assert f"would run twice: line 2 of {machine.root}/etc/anacrontab has its command" in problem


def test_only_the_first_installation_tests_every_webhook_for_faults(machine):
    machine.jobs.write_text(json.dumps({"Webhooks": {"ops": {"Url": URL, "Faults": True}, "shop": {"Url": URL}}}))
    assert list(webhooks_to_test(machine.plan(machine.jobs, "root", machine.alert_url))) == ["ops", "alerts"]
    machine.install(machine.jobs, "root")
    assert list(webhooks_to_test(machine.plan())) == []
    assert list(webhooks_to_test(machine.plan(None, None, machine.alert_url))) == ["alerts"]
