"""`slimjobs import crontab`. tests/e2e/test_crontab_import.py compares it with the real cron."""

import zoneinfo
from pathlib import Path

import pytest
import yaml
from hypothesis import assume, given
from hypothesis import strategies as st

from slimjobs.core.configuration.jobs import read_texts
from slimjobs.core.configuration.texts import ConfigurationText
from slimjobs.deploy.cli.operations.import_crontab import command
from slimjobs.deploy.cli.operations.import_crontab.conversion import Conversion
from slimjobs.deploy.cli.operations.import_crontab.machine import CronDefaults, machine_zone
from slimjobs.deploy.cli.operations.import_crontab.names import job_name
from slimjobs.deploy.cli.operations.import_crontab.yaml_text import yaml_lines
from tests.deploy.cli.support.commands import slimjobs_in_process

DEFAULTS = CronDefaults("app", "/usr", "Europe/Paris", "/bin/bash")


@pytest.fixture
def convert(tmp_path, monkeypatch):
    """Imports a text, and checks the exit code and that the output passes `check --strict`."""
    monkeypatch.setattr(command, "cron_defaults", lambda: DEFAULTS)
    monkeypatch.chdir(tmp_path)

    def run(text, *options, code=0):
        Path("crontab").write_bytes(text.encode(errors="surrogateescape"))
        result = slimjobs_in_process("import", "crontab", *options, "crontab")
        assert result.returncode == code, result.stderr
        Path("jobs.yaml").write_text(result.stdout)
        check = slimjobs_in_process("check", "--strict", "--orchestrator", "Process", "jobs.yaml")
        assert check.returncode == 0, check
        return result, yaml.safe_load(result.stdout)

    return run


def test_variables_zones_and_comments_apply_to_what_follows(convert):
    result, loaded = convert("@daily a\n# east\nCRON_TZ=Asia/Tokyo\n# second\n@daily b\nCRON_TZ=\n@daily c\nX=1\n# end")
    zones = [each[0]["TimeZone"] for each in loaded["Schedules"].values()]
    assert zones == ["Europe/Paris", "Asia/Tokyo", "Europe/Paris"]
    assert {each["BackoffLimit"] for each in loaded["Configurations"].values()} == {0}
    for text in ("# east\n    - {name: CRON_TZ", "# second\n  b:", "# X=1\n  # end"):
        assert result.stdout.count(text) == 1


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("@reboot app start", "@reboot has no equivalent"),
        ("@daily root clean", "runs as the user root, not as app"),
        ("0 0 */2 * mon app a", "cron needs both"),
        ("0 0 * * 2#1 app a", "does not support '2#1'"),
        ("5/10 * * * * app a", "write 5-59/10"),
        ("0 0 * * 6-0 app a", "write 6-7"),
        ("0 0 31 2 * app a", "never due"),
        ("61 0 * * * app a", "minute must be 0 to 59"),
        ("@daily app", "a user and a command"),
        ("@daily app -n a", "options before the command"),
        ("export A=1", "expected NAME=VALUE"),
        ('A="a" b', "quote"),
        ("CRON_TZ=Paris\n@daily app a", "did you mean 'Europe/Paris'"),
        ("HOME=~\n@daily app a", "WorkingDirectory: "),
    ],
)
def test_line_is_commented_out_with_its_reason(convert, line, reason):
    result, loaded = convert(f"@daily app kept\n{line}\n", "--system", code=1)
    assert list(loaded["Configurations"]) == ["kept"]
    assert all(f"# {each}\n" in result.stdout for each in line.split("\n"))
    assert reason in result.stdout
    assert reason in result.stderr


def test_other_encodings_cost_only_the_commands_that_use_them(convert):
    result, loaded = convert("# caf\udce9\n@daily caf\udce9\n", code=1)
    assert loaded == {"Configurations": {}}
    assert result.stderr.startswith("line 2: not imported: the line is not UTF-8 text\nslimjobs: 1 line was")


@pytest.mark.parametrize(
    ("line", "note"),
    [
        ("MAILTO=ops", "MAILTO has no effect"),
        ("PATH=$PATH:/opt", "as with cron, nothing in the value of PATH is expanded"),
        ("HOME=/no/such/home", "the home directory /no/such/home does not exist"),
        ("*/90 * * * * a", "for cron, '*/90 * * * *' means '0 * * * *'"),
        ("*/5 2 * * * a", "in a night when the clocks change"),
        ("@daily date +%F", "as with cron, % ends the command"),
        ("@daily a\r", "as with cron, the carriage return"),
        ("@daily a &", "background processes are killed"),
        ("@daily a &> log", "unless SHELL is bash"),
        ("@daily root a", "root is a user, not a program"),
    ],
)
def test_differences_are_named(convert, line, note):
    result, _ = convert(f"{line}\n30 2 * * * a && b > log 2>&1\n")
    assert f"line 1: {note}" in result.stderr
    assert "line 2" not in result.stderr


def test_nothing_is_executed(convert, tmp_path):
    convert(f"A=$(touch {tmp_path}/ran)\n* * * * * `touch {tmp_path}/ran`\n")
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize(("file", "message"), [("/dev/null", "nothing to import"), ("/", "cannot be read")])
def test_no_configuration_without_commands(file, message):
    result = slimjobs_in_process("import", "crontab", file)
    assert (result.returncode, result.stdout) == (2, "")
    assert message in result.stderr


@pytest.mark.parametrize(
    ("script", "name"),
    [
        ("cd /srv && A=1 nice -n 10 ./Backup.sh>log", "backup"),
        ("flock -w 5 /run/a.lock -c 'cd /; timeout 1h python3 -u sync.py'", "sync"),
        ("test -x /usr/sbin/anacron || { cd / && run-parts /etc/cron.daily; }", "run-parts"),
        ("sudo -u postgres pg_dump 'unclosed", "pg_dump"),
        ("sleep 5", "sleep"),
        ("taken", "taken-2"),
        ("default", "default-2"),
        ("日本", "job"),
    ],
)
def test_names_come_from_programs(script, name):
    assert job_name(script, {"taken"}) == name


@pytest.mark.parametrize("adapts", [False, True])
@given(st.text(" \t\r\x1b\x85\u2028\ufeff\xa0#:,-~*&[]{}'\"$é😀a0") | st.sampled_from(["null", "no", "1.10", "<<"]))
def test_text_stays_text(adapts, text):
    script = text.lstrip(" \t\r-") or "a"
    assume(script[0] not in "*0")  # it could be a sixth time field
    crontab = f"#{text}\nA=a{text}a\n0 0 * * * {script}\n"
    lines = yaml_lines(Conversion(crontab, DEFAULTS, has_users=False, adapts=adapts))
    configuration = read_texts([ConfigurationText("\n".join(lines), may_be_yaml=True)]).configuration
    [job] = (configuration.definitions[name] for name in configuration.schedules)
    assert job.command == ("/bin/sh", "-c", script)
    assert {each.name: each.value for each in job.environments}["A"] == f"a{text}a"


def test_zone_of_the_machine(tmp_path, monkeypatch):
    (paris := tmp_path / "zoneinfo/Europe/Paris").parent.mkdir(parents=True)
    paris.write_text("rules")
    monkeypatch.setattr(zoneinfo, "TZPATH", [tmp_path / "zoneinfo"])
    (tmp_path / "timezone").write_text("Asia/Tokyo\n")
    assert machine_zone(tmp_path) == "UTC"
    (localtime := tmp_path / "localtime").symlink_to(paris)
    assert machine_zone(tmp_path) == "Europe/Paris"
    localtime.unlink()
    localtime.write_text("rules")
    assert machine_zone(tmp_path) == "Europe/Paris"
    localtime.write_text("other rules")
    assert machine_zone(tmp_path) is None
    [(_, note)] = Conversion("@daily a", DEFAULTS._replace(zone=None), has_users=False).notes
    assert "set CRON_TZ" in note
