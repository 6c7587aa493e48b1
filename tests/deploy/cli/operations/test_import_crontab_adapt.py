"""What `slimjobs import crontab` changes by default. Real shells run the adapted commands."""

import subprocess

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from slimjobs.deploy.cli.operations.import_crontab.conversion import Conversion
from slimjobs.deploy.cli.operations.import_crontab.yaml_text import yaml_lines
from slimjobs.testing import Simulation
from tests.deploy.cli.support.crontabs import DEFAULTS, converter
from tests.timing import HANG_SECONDS


@pytest.fixture
def adapt(tmp_path, monkeypatch):
    return converter(tmp_path, monkeypatch)


def only_job(loaded):
    [job] = loaded["Configurations"].values()
    return job


def execute(job):
    variables = {each["name"]: each["value"] for each in job["Environments"]}
    return subprocess.run(
        job["Command"], env=variables, input="", capture_output=True, text=True, timeout=HANG_SECONDS, check=False
    )


def test_failed_dump_fails_the_job_of_that_name(adapt, tmp_path):
    (program := tmp_path / "pg_dump").write_text("#!/bin/sh\nexit 7\n")
    program.chmod(0o755)
    result, loaded = adapt(f"PATH={tmp_path}:/usr/bin:/bin\n30 2 * * * pg_dump shop | gzip > shop.gz")
    assert execute(loaded["Configurations"]["pg_dump"]).returncode == 7
    assert "# adapted: bash -o pipefail instead of sh" in result.stdout
    assert "line 2" not in result.stderr


@pytest.mark.parametrize(
    "crontab",
    [
        "@daily false|cat",
        "@daily false |& cat",
        "@daily cd . && (false | cat) >/dev/null 2>&1",
        "@daily false | cat || exit 3",
        "@daily [ -d . ] && false | awk '{print $1,$2}' | sed s/q/x/ # head",
        "@daily false | while read -r line; do :; done",
        "@daily cat missing - | cat%input",
        "SHELL=/bin/bash\n@daily false | echo -e 'a\\n' {a,b}",
        "SHELL=/bin/dash\n@daily false | cat",
    ],
)
def test_failure_in_a_pipe_counts(adapt, crontab):
    result, loaded = adapt(crontab)
    assert execute(only_job(loaded)).returncode in (1, 3)
    assert "pipefail" in only_job(loaded)["Command"]
    assert "only the last program" not in result.stderr


@pytest.mark.parametrize(
    "script",
    [
        "seq 999999 | head -n 1",
        "seq 999999 | nice -n 5 /usr/bin/head -n 1",
        "seq 999999 | sed 1q",
        "seq 999999 | awk '{print; exit}'",
        "seq 999999 | dd count=1",
        "seq 999999 | grep -q 1 && true",
        "seq 3 | grep x | wc -l",
        "seq 3 | (LC_ALL=C egrep x) | wc -l",
        "seq 3 | flock lock grep x | wc -l",
        "yes | true",
        "timeout 0.01 tail -f /dev/null | wc -l",
        "echo a | diff - /dev/null | cat",
        "ls *.old 2>/dev/null | xargs -r rm",
        "first=$(seq 999999 | head -n 1) && true | true",
    ],
)
def test_pipe_that_pipefail_would_break_stays_and_gets_a_note(adapt, script):
    result, loaded = adapt(f"@daily {script}")
    job = only_job(loaded)
    assert execute(job).returncode == 0
    assert execute({**job, "Command": ["bash", "-o", "pipefail", "-c", script]}).returncode != 0
    assert "line 1: only the last program of a pipe can fail the run; the import leaves this pipe" in result.stderr


@pytest.mark.parametrize(
    ("shell", "script", "reason"),
    [
        ("/bin/zsh", "a | b", "SHELL is neither sh nor bash"),
        ("/bin/sh", "a | b 'unclosed", "the import cannot read"),
        ("/bin/sh", 'a "$(b | c)"', "it is in a substitution"),
        ("/bin/sh", "a `b | c`", "it is in a substitution"),
        ("/bin/sh", "flock lock -c 'a | b'", "it is in a substitution or in another shell's script"),
        ("/bin/sh", "docker exec db sh -c 'a | b'", "it is in a substitution or in another shell's script"),
        ("/bin/sh", "ssh db 'a | b'", "it is in a substitution or in another shell's script"),
        ("/bin/sh", r"echo 'Subject: a\n' | sendmail ops", "bash's echo"),
        ("/bin/sh", "rm -v {a,b} | logger", "bash would expand its braces"),
    ],
)
def test_other_unchanged_pipes_get_their_reason(adapt, shell, script, reason):
    result, loaded = adapt(f"SHELL={shell}\n@daily {script}")
    assert only_job(loaded)["Command"] == [shell, "-c", script]
    assert f"leaves this pipe unchanged: {reason}" in result.stderr


@pytest.mark.parametrize(
    "script", ["false | cat; true", "false | cat && true", "true; false | cat;", "{ false | cat; }"]
)
def test_pipe_gets_a_note_exactly_if_a_later_command_hides_its_failure(adapt, script):
    result, loaded = adapt(f"@daily {script}")
    assert ("line 1: the command after ';' decides" in result.stderr) == (execute(only_job(loaded)).returncode == 0)


def test_inner_pipe_of_an_adapted_line_gets_a_note(adapt):
    result, loaded = adapt("@daily sh -c 'a | b' | c")
    assert "pipefail" in only_job(loaded)["Command"]
    assert "line 1: a failure can go unnoticed" in result.stderr


def test_pipe_stays_without_bash():
    conversion = Conversion("@daily a | b", DEFAULTS._replace(bash=None), has_users=False, adapts=True)
    assert conversion.jobs["a"].command == ("/bin/sh", "-c", "a | b")
    assert conversion.notes[0][1].endswith("bash is not installed")


def test_lines_without_a_pipe_or_a_final_silencer_stay(adapt):
    scripts = [
        *("a || b", "a '|' \"|\" \\|", "a >| b", "a $((1|2)) ${b:-|}", "a # b | c", "set -o pipefail; a | b"),
        *("a >/dev/null", "a 2>/dev/null", "a 2>&1 >/dev/null", "a >log 2>&1", "a >log >/dev/null 2>&1"),
        *("a >/dev/null 2>&1 || b", "a >/dev/null 2>&1 &", "a >/dev/null 2>&1 b", "a && >/dev/null 2>&1"),
        *("a '>/dev/null 2>&1'", "a # >/dev/null 2>&1", "a 'b >/dev/null 2>&1", "a \\>/dev/null 2>&1"),
    ]
    result, loaded = adapt("".join(f"@daily {each}\n" for each in scripts))
    assert [job["Command"] for job in loaded["Configurations"].values()] == [["/bin/sh", "-c", s] for s in scripts]
    assert "pipe" not in result.stderr


@pytest.mark.parametrize(
    "script",
    [
        "both >/dev/null 2>&1",
        "both>\t/dev/null  2>&1  ",
        "both 1>> /dev/null 2>&1;",
        "both 2>/dev/null >'/dev/null'",
        "both 2>/dev/null 1>&2",
        "both &>/dev/null",
        "both >& /dev/null",
        "both </dev/null >/dev/null 2>&1 # a: [b",
        "both \\  >/dev/null 2>&1",
        "(both) >/dev/null 2>&1",
        "{ both; } >/dev/null 2>&1",
        "both >/dev/null 2>&1%input",
    ],
)
def test_output_is_no_longer_discarded(adapt, script):
    result, loaded = adapt(f"@daily both() {{ echo out; echo error >&2; }}; {script}")
    ended = execute(only_job(loaded))
    assert (ended.returncode, ended.stdout, ended.stderr) == (0, "out\n", "error\n")
    assert "# adapted: removed the final" in result.stdout


def test_default_path_and_user(adapt):
    result, loaded = adapt('@daily echo "$USER $PATH"\nPATH=/opt\nUSER=other\n@daily printf "$USER $PATH"')
    default, own = (execute(job).stdout.split() for job in loaded["Configurations"].values())
    assert default[0] == "app"
    assert default[1].startswith("/usr/bin:/bin:")
    assert {"/usr/local/bin", "/usr/sbin", "/sbin"} <= set(default[1].split(":"))
    assert own == ["other", "/opt"]
    assert result.stdout.partition("Configurations:")[0].count("# adapted:") == 2


@pytest.mark.slow
def test_slow_runs_overlap_only_for_a_dispatcher(adapt):
    adapt("* * * * * dispatch\n* * * * * flock lock locked\n*/2 * * * * other")
    with Simulation("jobs.yaml") as simulation:
        for job in ("dispatch", "locked", "other"):
            simulation.job(job, takes=3600)
        simulation.advance(15 * 60)
        assert sorted(each.job for each in simulation.attempts) == [*["dispatch"] * 10, "locked", "other"]
        assert {each.job for each in simulation.client.runs(status="Queued")} == {"dispatch"}


def test_system_crontab(adapt):
    result, loaded = adapt("@reboot app a | b\n@daily root c | d\n* 9-17 * * * app e | f", "--system", code=1)
    assert only_job(loaded)["Command"] == ["/bin/bash", "-o", "pipefail", "-c", "e | f"]
    assert only_job(loaded)["NumberParallelJob"] == 10
    assert "# @reboot app a | b\n" in result.stdout


@pytest.mark.parametrize(
    "names",
    [
        {
            "@daily cd /srv/shop && python3 manage.py invoices": "manage-invoices",
            "@daily cd /srv/shop && python3 manage.py --quiet reminders": "manage-reminders",
            "@daily pg_dump shop": "pg_dump",
        },
        {
            "@daily cd /srv/shop && ./run mail": "run-mail-shop",
            "@daily cd /srv/blog && ./run mail": "run-mail-blog",
            "@daily cd /srv/blog && ./run clean": "run-clean",
        },
        {"@daily /srv/shop/backup.sh": "backup-shop", "@daily /srv/blog/backup.sh": "backup-blog"},
        {"@daily backup": "backup", "@daily backup --full": "backup-full"},
        {"@daily sync": "sync-daily", "@weekly sync": "sync-weekly"},
        {"0 1 * * * sync": "sync", "0 2 * * * sync": "sync-2"},
        {
            "@daily curl -u ann:apple https://example.com/cron/stock?key=pear": "curl-stock",
            "@daily curl --token plum https://bob:fig@example.com/cron/prices": "curl-prices",
            "@daily curl https://example.com/cron/5f3a-beef-11aa?task=mail": "curl-task-mail",
        },
        {"@daily PW=apple dump -p$PASSWORD shop": "dump-shop", "@daily PW=pear dump --password=pear blog": "dump-blog"},
    ],
)
def test_jobs_that_share_a_program_are_named_after_what_differs(adapt, names):
    assert list(adapt("\n".join(names))[1]["Configurations"]) == list(names.values())


PIECES = [
    "a",
    "long" * 4,
    " ",
    "\t",
    "\r",
    "\x85",
    "\u2028",
    "#",
    "'",
    '"',
    "`",
    "\\",
    "$(",
    "(",
    ")",
    "{",
    "}",
    "|",
    "&",
]


@pytest.mark.slow
@given(st.lists(st.lists(st.sampled_from([*PIECES, ";", "%", " >/dev/null", " 2>&1", "sh -c "])), max_size=4))
def test_any_commands_give_one_job_each(commands):
    crontab = "".join(f"@daily run {''.join(pieces)}\n" for pieces in commands)
    conversion = Conversion(crontab, DEFAULTS, has_users=False, adapts=True)
    jobs = yaml.safe_load("\n".join(yaml_lines(conversion)))["Configurations"]
    assert [tuple(job["Command"]) for job in jobs.values()] == [job.command for job in conversion.jobs.values()]
    assert len(jobs) == len(commands)
    assert all(len(name) <= 52 for name in jobs)


@pytest.mark.parametrize("script", [f"a | b {'$(' * 1000}c{')' * 1000}", f"a {'b:' * 4900}"], ids=["deep", "long"])
def test_huge_commands_are_left_alone(adapt, script):
    assert only_job(adapt(f"@daily {script}")[1])["Command"] == ["/bin/sh", "-c", script]
