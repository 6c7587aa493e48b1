"""Imported lines that could hide a failure. Real shells run each line before and after the import's changes."""

import random
import subprocess
from typing import NamedTuple

import pytest

from slimjobs.core.configuration.document.jobs import read_texts
from slimjobs.core.configuration.document.texts import ConfigurationText
from slimjobs.deploy.cli.operations.import_crontab.conversion import Conversion
from slimjobs.deploy.cli.operations.import_crontab.machine import machine_locale
from slimjobs.deploy.cli.operations.import_crontab.yaml_text import yaml_lines
from slimjobs.deploy.cli.operations.install.crontabs import duplicates
from tests.deploy.cli.support.crontabs import DEFAULTS
from tests.timing import HANG_SECONDS

WORK = 'echo "${0##*/}" "$@" >> "$HOME/calls"; [ "${0##*/}" != "$FAILING" ] || exit 3'
PROGRAMS = {
    **dict.fromkeys(("dump", "tidy", "export", "load"), WORK),
    "cronic": '"$@"; exit 0',
    "mail": 'cat >> "$HOME/calls"',
    "strict": "set -e",
}


class Outcome(NamedTuple):
    code: int
    calls: list[str]
    output: str


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    folder = tmp_path_factory.mktemp("home")
    for name, script in PROGRAMS.items():
        (folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (folder / name).chmod(0o755)
    return folder


def run(home, command, failing):
    (home / "calls").write_text("")
    variables = {"HOME": str(home), "PATH": f"{home}:/usr/bin:/bin", "FAILING": failing}
    ended = subprocess.run(
        command, cwd=home, env=variables, input="", capture_output=True, text=True, timeout=HANG_SECONDS, check=False
    )
    return Outcome(ended.returncode, (home / "calls").read_text().split(), ended.stdout)


def imported(*scripts, shell="/bin/sh", adapts=True):
    crontab = f"SHELL={shell}\n" + "".join(f"@daily {each}\n" for each in scripts)
    return Conversion(crontab, DEFAULTS, has_users=False, adapts=adapts)


def before_and_after(home, script, failing, shell="/bin/sh"):
    """Both outcomes of a line. The same programs must run, with the same arguments and output."""
    [job] = imported(script, shell=shell).jobs.values()
    before, after = run(home, (shell, "-c", script), failing), run(home, job.command, failing)
    assert before[1:] == after[1:], (script, job.script)
    return before, after


def is_found_by_install(script):
    text = "\n".join(yaml_lines(imported(script)))
    configuration = read_texts([ConfigurationText(text, may_be_yaml=True)]).configuration
    return bool(list(duplicates(configuration, f"@daily {script}")))


@pytest.mark.slow_after(2)
@pytest.mark.parametrize(
    "script",
    [
        "cronic dump 'a  b'",
        "cd . && A=1 nice ./cronic dump >/dev/null 2>&1",
        "flock lock cronic dump",
        'dump >>log 2>&1 || echo "it failed with $?" # a; b',
        "dump >/dev/null 2>&1||>&2 printf failed;",
        "dump && echo ok || echo failed | mail -s dump ops",
        "dump; tidy",
        "pwd;./export;dump;tidy >/dev/null 2>&1;",
        "cronic dump; load || echo failed; tidy || echo failed",
        "dump || echo failed; tidy",
        "dump | cat; tidy",
        'out=$(dump); echo "$out"',
    ],
)
def test_adapted_line_fails_with_its_work(home, script):
    for shell in ("/bin/sh", "/bin/bash"):
        before, after = before_and_after(home, script, "dump", shell)
        assert before.code == 0 != after.code
        assert before_and_after(home, script, "", shell)[1].code == 0
    assert imported(script).notes == []
    assert is_found_by_install(script)
    exact = imported(script, adapts=False)
    assert ([job.script for job in exact.jobs.values()], bool(exact.notes)) == ([script], True)


@pytest.mark.parametrize(
    ("script", "note"),
    [
        ("cronic dump && tidy", "cronic always"),
        ("cronic dump | mail ops", "cronic always"),
        ("dump || true; tidy", "after '||'"),
        ("dump || load", "after '||'"),
        ("dump || exit 0", "after '||'"),
        ("dump || { echo failed; exit; }", "after '||'"),
        ("[ -d . ] && dump || echo nothing to do", "after '||'"),
        ("dump || (echo failed; exit 1); tidy", "after ';'"),
        ("dump; tidy $?", "after ';'"),
        ("cd . || exit; dump; code=$?; echo $code", "after ';'"),
        ("dump 2>/dev/null; tidy", "after ';'"),
        ("mkdir .; tidy", "after ';'"),
        ("failed=0; dump; tidy", "after ';'"),
        ("set -e; dump && load; tidy", "after ';'"),
        ("(dump; tidy) > log", "after ';'"),
        ("flock lock -c 'dump; tidy'", "after ';'"),
        ("dump & wait", "in the background"),
        ("if dump; then tidy; fi", "after 'if'"),
        ("for each in dump tidy; do $each; done", "last round"),
        ('echo "$(dump)"', "a substitution"),
        ("! dump", "! turns"),
        ("find . -name dump -exec dump {} \\;", "find ignores"),
        ("[ -e missing ] || echo it is missing", "printing a warning"),
        ("if [ -d . ]; then echo the disk is full >&2; fi", "printing a warning"),
        ("case a in a) dump; tidy;; esac", "cannot read"),
    ],
)
def test_line_that_still_hides_a_failure_gets_a_note(home, script, note):
    assert before_and_after(home, script, "dump")[1].code == 0
    conversion = imported(script)
    assert [job.script for job in conversion.jobs.values()] == [script]
    assert any(note in text for _, text in conversion.notes), conversion.notes


@pytest.mark.parametrize(
    "script",
    [
        "export A=1; day=$(date); sleep 0; dump $(hostname);",
        "[ -e missing ] || dump && echo done",
        "cd . || exit; dump",
        "dump || { tidy; exit 1; }",
        "dump; code=$?; tidy; exit $code",
        "set -eu; dump; tidy",
        "if [ -d . ]; then dump; fi",
        "for each in dump tidy; do $each || exit; done",
    ],
)
def test_line_that_shows_its_failure_is_left_alone(home, script):
    assert before_and_after(home, script, "dump")[1].code != 0
    conversion = imported(script)
    assert ([job.script for job in conversion.jobs.values()], conversion.notes) == ([script], [])


def test_errexit_of_a_sourced_file_still_stops_the_line(home):
    assert before_and_after(home, ". ./strict; dump; tidy", "dump")[1].calls == ["dump"]


@pytest.mark.parametrize(("script", "option"), [("curl -s URL", "--fail"), ("psql -f a.sql", "-v ON_ERROR_STOP=1")])
def test_note_names_the_option_that_a_program_needs_to_fail(script, option):
    [(_, note)] = imported(script).notes
    assert note.endswith(f"add {option}")
    assert imported(f"{script} {option}").notes == []


def test_names_come_from_the_work():
    assert list(imported("cronic ./backup", "sync; sync", "sync").jobs) == ["backup", "sync", "sync-2"]


def random_line(chance, programs, depth=0):
    """A line that uses each program at most once."""

    def step():
        if depth < 2 and chance.random() < 0.15:
            form = chance.choice(["( _ )", "{ _; }", "if [ -d . ]; then _; fi", "for x in 1 2; do _; done"])
            return form.replace("_", random_line(chance, programs, depth + 1))
        if programs and chance.random() < 0.6:
            return chance.choice(["", "", "", "cronic ", "nice "]) + programs.pop()
        return chance.choice(["echo a", "echo a", "echo $?", "true", "[ -d . ]", "exit", "exit 1", "set -e", "x=$?"])

    return step() + "".join(chance.choice(["; ", " && ", " || "]) + step() for _ in range(chance.randint(0, 3)))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(2))
def test_any_failure_fails_the_run_or_has_a_note(home, seed):
    chance, programs = random.Random(seed), ("dump", "./export", "tidy")
    for _ in range(100):
        script = random_line(chance, list(programs))
        before, after = before_and_after(home, script, "")
        assert before.code == after.code, script
        assert is_found_by_install(script), script
        for failing in set(before.calls):
            assert before_and_after(home, script, failing)[1].code or imported(script).notes, script


def test_locale_is_the_machines_unless_the_crontab_sets_it(tmp_path):
    assert machine_locale(tmp_path) == ()
    (tmp_path / "default").mkdir()
    (tmp_path / "environment").write_text("LANG=C\nexport LC_TIME='C'\nTOKEN=secret\n")
    (tmp_path / "default/locale").write_text('LANG="C.UTF-8"\n#LC_ALL=C\nLANGUAGE=\n')
    defaults = DEFAULTS._replace(locale=machine_locale(tmp_path))
    assert dict(defaults.locale) == {"LANG": "C.UTF-8", "LC_TIME": "C"}

    def lengths(adapts):
        crontab = "@daily wc -m\nLANG=C\n@daily wc -m"
        for job in Conversion(crontab, defaults, has_users=False, adapts=adapts).jobs.values():
            variables = {each.name: each.value for each in job.variables}
            yield int(subprocess.check_output(job.command, env=variables, input="Zoë".encode(), timeout=HANG_SECONDS))

    assert (list(lengths(adapts=True)), list(lengths(adapts=False))) == ([3, 4], [4, 4])
