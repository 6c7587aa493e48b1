"""`slimjobs import crontab`. tests/e2e/test_crontab_import.py compares it with the real cron."""

import fcntl
import subprocess
import zoneinfo
from pathlib import Path

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from slimjobs.core.configuration.document.jobs import read_texts
from slimjobs.core.configuration.document.texts import ConfigurationText
from slimjobs.deploy.cli.operations.import_crontab.conversion import Conversion
from slimjobs.deploy.cli.operations.import_crontab.machine import machine_zone
from slimjobs.deploy.cli.operations.import_crontab.names import job_name
from slimjobs.deploy.cli.operations.import_crontab.yaml_text import yaml_lines
from slimjobs.testing import Simulation
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.deploy.cli.support.crontabs import DEFAULTS, converter
from tests.timing import HANG_SECONDS


@pytest.fixture
def convert(tmp_path, monkeypatch):
    """Makes exact copies. test_import_crontab_adapt.py has the changes that the import makes by default."""
    convert = converter(tmp_path, monkeypatch)
    return lambda text, *options, code=0: convert(text, "--no-adapt", *options, code=code)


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
        ("0 0 3 * * * app a", "more than five time fields"),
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


def test_line_of_another_user_gets_its_remedy(convert):
    result, _ = convert("@daily www-data a\n@daily root b", "--system", code=1)
    other, root = (each for each in result.stderr.splitlines() if each.endswith("`slimjobs install --user root`"))
    assert "root /sbin/runuser -u www-data -- sh -c 'COMMAND'" in other
    assert root.startswith("line 2: to keep a line of root, import the file as root")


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
        ("10 * * * * a", "when the clocks go forward in spring, the missing hour gets an extra run"),
        (
            "@daily date +%F",
            "as with cron, % ends the command, and the rest is its input; for a percent sign, write \\%",
        ),
        (
            "@daily echo $(date +%F)",
            "as with cron, % ends the command, so it cannot run; for a percent sign, write \\%",
        ),
        ("@daily a | b", "only the last program of a pipe can fail the run; without --no-adapt, the import changes"),
        ("@daily flock -n lock a", "if something else holds its lock, the run fails"),
        ("@daily flock -n lock a; b", "Forbid also skips its commands outside the lock"),
        ("@daily a\r", "as with cron, the carriage return"),
        ("@daily a &", "a background process is killed if it is idle"),
        ("@daily a &> log", "unless SHELL is bash"),
        ("@daily root a", "root is a user, not a program"),
    ],
)
def test_differences_are_named(convert, line, note):
    result, _ = convert(f"{line}\n30 2 * * * a && b > log 2>&1\n")
    assert f"line 1: {note}" in result.stderr
    assert "line 2" not in result.stderr


def test_general_notes_warn_of_piling_runs_and_killed_servers(convert):
    plain, adapted = (convert("@daily ./restart", *options)[0].stderr for options in ([], ["--adapt"]))
    assert "they pile up" in plain
    assert "pile up" not in adapted
    assert all("a server that a job starts or restarts is killed" in each for each in (plain, adapted))


@pytest.mark.parametrize("crontab", ["0 * * * * a", "*/5 * * * * a", "10 12 * * * a", "CRON_TZ=UTC\n10 * * * * a"])
def test_no_note_on_spring_without_an_extra_run(convert, crontab):
    assert "clocks" not in convert(crontab)[0].stderr


@pytest.mark.parametrize(
    "line",
    [
        "0 0 3 * * * * /srv/bin/dump",
        "0 30 2 * * * dump",
        "*/5 * * * * * dump",
        "0 0 3 * * ? dump",
        "0 0 3 * * MON-FRI dump",
        "0 0 3 ? * wed dump",
        "0 0 3 * * 1,3 dump",
        "0 0 3 * * 6#3 dump",
        "0 3 * * * 2030\tdump",
    ],
)
def test_further_time_fields_are_refused(convert, line):
    result, loaded = convert(line, code=1)
    assert loaded == {"Configurations": {}}
    assert "line 1: not imported: more than five time fields" in result.stderr


@pytest.mark.parametrize("options", [[], ["--system"]])
@pytest.mark.parametrize(
    "line",
    [
        "@daily 10 home.backup /bin/sh /opt/backup-home.sh",
        "@monthly\t15\tcron.monthly\trun-parts --report /etc/cron.monthly",
        "@daily 10 dump",
        "1\t5\tcron.daily\trun-parts --report /etc/cron.daily",
        "7 25 cron.weekly nice run-parts /etc/cron.weekly",
        "3 0 2nd-dump dump",
        "1 5 dump 7z a shop.7z shop\r",
    ],
)
def test_line_of_an_anacrontab_is_refused_as_such(convert, line, options):
    result, loaded = convert(line, *options, code=1)
    assert loaded == {"Configurations": {}}
    assert "line 1: not imported: this is a line of an anacrontab" in result.stderr


@pytest.mark.parametrize(
    "line", ["0 3 L * * a", "0 3 15W jan mon a", "0 3 mon * * a", "0 3 1 jan a", "0 3 * a", "@daily 0 3 * * * a"]
)
def test_wrong_times_are_not_taken_for_anacrons(convert, line):
    result, loaded = convert(line, code=1)
    assert loaded == {"Configurations": {}}
    assert "anacron" not in result.stderr


@pytest.mark.parametrize("start", ["@daily ", "A=", "", "\udce9"])
def test_absurd_line_is_refused_unread(convert, start):
    result, loaded = convert(f"{start}{'a||{ ' * 180_000}\n@daily kept\n", code=1)
    assert list(loaded["Configurations"]) == ["kept"]
    assert "line 1: not imported: the line has more than 10,000 characters" in result.stderr
    assert len(result.stdout) < 20_000


def test_commands_that_resemble_a_time_field_are_kept(convert, tmp_path):
    (tmp_path / "mon").touch(0o755)
    scripts = ["7z a b", "2to3 a", "2>log a", "sun", "mon -d a", "./5 a", "monday a"]
    _, loaded = convert(f"PATH={tmp_path}\n" + "".join(f"0 3 * * * {each}\n" for each in scripts))
    assert [job["Command"][-1] for job in loaded["Configurations"].values()] == scripts


@pytest.mark.parametrize(
    "script",
    [
        *(f"flock {options} lock touch ran" for options in ("-n", "-xn", "-nx", "-e -n", "-E 0 -n", "-nE0", "-on")),
        *(f"flock {options} lock touch ran" for options in ("--nonblock", "--nonblocking", "--nb", "--verbose --non")),
        *(f"flock {options} lock touch ran" for options in ("-w 0", "-w0", "-xw 0.0", "--timeout=0", "--wait 0")),
        "cd . && nice -n 5 /usr/bin/flock -n lock -c 'touch ran'",
        "A=1 timeout 1h flock '-n' lock touch ran >/dev/null 2>&1",
        """sh -c 'cd .; bash -ec "flock -n lock touch ran"'""",
        "(flock -n 9 || exit 0; touch ran) 9>lock",
        "result=$(flock -n lock touch ran)",
    ],
)
def test_lock_that_does_not_wait_gets_forbid(convert, script):
    result, loaded = convert(f"* * * * * {script}")
    [[schedule]] = loaded["Schedules"].values()
    assert schedule["ConcurrencyPolicy"] == "Forbid"
    assert "line 1: its lock does not wait" in result.stderr
    with open("lock", "w") as lock:  # the real flock agrees
        fcntl.flock(lock, fcntl.LOCK_EX)
        subprocess.run(["sh", "-c", script], capture_output=True, timeout=HANG_SECONDS, check=False)
    assert not Path("ran").exists()
    subprocess.run(["sh", "-c", script], capture_output=True, timeout=HANG_SECONDS, check=True)
    assert Path("ran").exists()


def test_other_lines_get_no_policy(convert):
    scripts = [
        *("flock lock a -n", "flock -w 10 lock a", "flock -w 0.5 lock a", "flock -E 0 lock a", "flock -sn lock a"),
        *("flock lock -c 'a -n'", "echo flock -n lock a", "a 'flock -n lock'", "a # flock -n lock", "myflock -n a"),
    ]
    assert "Forbid" not in convert("".join(f"* * * * * {each}\n" for each in scripts))[0].stdout


@pytest.mark.slow
def test_worker_behind_a_lock_builds_no_backlog(convert):
    convert("* * * * * flock -n /run/lock/worker /srv/bin/worker")
    with Simulation("jobs.yaml") as simulation:
        simulation.job("worker", takes=86_400)
        simulation.advance(1800)
        assert len(simulation.attempts) == 1
        assert list(simulation.client.runs(status="Queued")) == []


@pytest.mark.parametrize(
    "script",
    [
        "[ -s orders.csv ] && true",
        "cd . && test -x missing && true && true",
        "command -v missing >/dev/null && true",
        "true | grep -v noise",
        "(cd .; [ -s a ] && true) > log",
        "{ [ -s a ] && true; }",
        "[ -s a ] && { true; true; }",
        "[ -s a ] && (true || true)",
        "sh -c 'test -s a && true'",
        "[ -s a ] && true;",
        "[ -s a ] || true",
        "[ -s a ] && true || true",
        "[ -s a ] && true; true",
        "([ -s a ] && true) || true",
        "if [ -s a ] && [ -s b ]; then true; fi",
        "test -x missing || { cd / && true; }",
        "grep a /dev/null | cat",
        "echo '[ -s a ] && b' $(test -s a)",
    ],
)
def test_condition_gets_a_note_exactly_if_it_fails_the_real_shell(convert, script):
    has_note = "line 1: the exit code of" in convert(f"@daily {script}")[0].stderr
    assert has_note == (subprocess.run(["sh", "-c", script], capture_output=True, check=False).returncode != 0)


@pytest.mark.parametrize("options", [[], ["--adapt"]])
def test_nothing_is_executed(convert, tmp_path, options):
    convert(f"A=$(touch {tmp_path}/ran)\n* * * * * `touch {tmp_path}/ran`\n", *options)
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
        (". $HOME/.profile; bin/backup.sh", "backup"),
        ("source /opt/conda.sh && conda activate app && python -m report", "report"),
        ('eval "$(rbenv init -)"; $(which php) artisan', "artisan"),
        ("sleep $((RANDOM % 600)) && bin/mirror.sh", "mirror"),
        ("sleep $(shuf -i 1-60 -n 1); mirror", "mirror"),
        ("python3 -c 'import random, time; time.sleep(random.randrange(1800))' && certbot renew", "certbot"),
        ("perl -e 'sleep int(rand(3600))' && certbot renew", "certbot"),
        ("curl -fsS https://monitor/start; backup && curl -fsS https://monitor/done", "backup"),
        ("echo starting; date; mkdir -p out && export-all", "export-all"),
        ("pgrep -f worker || runuser -u app -- worker", "worker"),
        ("cat a.sql | psql", "psql"),
        ("curl -s https://shop/cron | jq . || notify", "curl"),
        ("grep ERROR log | mail ops", "grep"),
        ("cd /srv && . ./nightly.sh", "nightly"),
        ("cd /tmp && rm -f *.old", "rm"),
        ("taken", "taken-2"),
        ("default", "default-2"),
        ("日本", "job"),
    ],
)
def test_names_come_from_programs(script, name):
    assert job_name(script, {"taken"}) == name


@pytest.mark.slow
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
