"""Imported jobs get the same command, input, directory and variables as under Debian's cron, on the same days."""

import shutil
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, date, datetime, timedelta

import pytest
import yaml

from slimjobs.core.configuration.cron.grammar import parse_cron
from slimjobs.core.configuration.cron.instants import matches_day
from tests.e2e.support.debian_cron import run_cron
from tests.support.nodes import node, slimjobs

# Each line that begins with `>` is the end of a command that first records what its shell was given.
LINES = r"""
>
> date +\%F \\ \\\\ \n \\\% "$HOME" 'é' $(A) $$ # {a: [b]}
>%one%two \% \\% \x 'a' "$HOME" %%
> \\%-n
>%
>%%
>%ends with\
>%a%\
> \
A = b c<blanks>
B=" padded "
C='"twice"'
D=$A:~/bin # no comment
E=""
"F"=a"b"\%
G=null
LOGNAME=other
MAILTO=ops
><blanks>
A=0755
PATH=/bin:/usr/bin:/opt
HOME=/usr/share
SHELL=/bin/bash
>
>%input
""".replace("<blanks>", " \t ")


def recorded(folder):
    files = {file.name: file.read_bytes() for file in folder.iterdir()}
    context = (b"SLIMFAAS_", b"SLIMJOBS_", b"PYTHONUNBUFFERED=")
    return {
        name: sorted(each for each in data.split(b"\0") if not each.startswith(context)) if "env" in name else data
        for name, data in files.items()
    }


@pytest.mark.parametrize("system", [False, True])
def test_commands_input_and_environment(tmp_path, system):
    out = tmp_path / "out"

    def crontab(times):
        record = "cat /proc/$$/cmdline > {0}.argv; cat > {0}.stdin; env -0 > {0}.env; pwd > {0}.pwd; :"
        return "".join(
            f" {times}\t{'root ' * system}{record.format(out / str(at))}{line[1:]}" if line[0] == ">" else line
            for at, line in enumerate(LINES.splitlines(keepends=True))
        )

    out.mkdir()
    run_cron(tmp_path / "cron", crontab("* * * * *"), "2026-03-03", system)
    expected = recorded(out)
    assert len(expected) == 4 * LINES.count("\n>")
    shutil.rmtree(out)
    out.mkdir()

    not_due = f"0 0 1 {(datetime.now(UTC) + timedelta(days=180)).month} *"
    imported = slimjobs("import", "crontab", "--no-adapt", *["--system"] * system, stdin=crontab(not_due))
    assert imported.returncode == 0, imported.stderr
    (file := tmp_path / "jobs.yaml").write_text(imported.stdout)
    with node(tmp_path / "data", SlimFaas__JobsConfiguration="", SlimFaas__JobsConfigurationFile=str(file)) as service:
        for job in yaml.safe_load(imported.stdout)["Configurations"]:
            service.until_status(job, service.trigger(job), "Succeeded")
    assert recorded(out) == expected


def test_adapted_jobs_write_the_same_files_but_report_failures(tmp_path):
    out = tmp_path / "out"
    scripts = {
        "gzip": "seq 3 | gzip -n > whole",
        "false": "false | gzip -n > empty",
        "yes": "yes | head -n 2 > early",
        "cat-echo": r"echo 'a\tb' | cat > escapes",
        "cat-printf": r"printf '\%s,' {a,b} | cat > braces",
        "tr": "cat | tr a-z A-Z > input%one%two",
        "touch": "touch quiet && echo shown >/dev/null 2>&1",
    }

    def crontab(times):
        return f"HOME={out}\n" + "".join(f"{times} {script}\n" for script in scripts.values())

    out.mkdir()
    run_cron(tmp_path / "cron", crontab("* * * * *"), "2026-03-03")
    expected = recorded(out)
    assert len(expected) == len(scripts)
    shutil.rmtree(out)
    out.mkdir()

    not_due = f"0 0 1 {(datetime.now(UTC) + timedelta(days=180)).month} *"
    (file := tmp_path / "jobs.yaml").write_text(slimjobs("import", "crontab", stdin=crontab(not_due)).stdout)
    with node(tmp_path / "data", SlimFaas__JobsConfiguration="", SlimFaas__JobsConfigurationFile=str(file)) as service:
        for job in scripts:
            service.until_status(job, service.trigger(job), "Failed" if job == "false" else "Succeeded")
        assert slimjobs("run", "--logs", "touch", SLIMJOBS_URL=service.url).stdout == "shown\n"
    assert recorded(out) == expected


def is_due(schedule, day):
    return matches_day(parse_cron(schedule), (day - date(1970, 1, 1)).days)


def test_days(tmp_path):
    fields = [
        f"* * {day} * {weekday}"
        for day in ("*", "*/2", "1-31", "4,*", "*,4", "1-7", "8-14", "4,*/2", "*/40,2-7")
        for weekday in ("*", "*/2", "*/7", "0-6", "1,*", "mon", "5-7")
    ]
    days = [date(2026, 3, day) for day in range(1, 10)]

    def started_by_cron(day):
        (out := tmp_path / str(day)).mkdir()
        run_cron(
            tmp_path / f"cron-{day}", "".join(f"{each} : > {out}/n{at}\n" for at, each in enumerate(fields)), str(day)
        )
        return {file.name for file in out.iterdir()}

    imported = slimjobs("import", "crontab", stdin="".join(f"{each} n{at}\n" for at, each in enumerate(fields)))
    schedules = {job: each[0]["Schedule"] for job, each in yaml.safe_load(imported.stdout)["Schedules"].items()}
    assert len(fields) - len(schedules) == imported.stderr.count("cron needs both") == 10
    with ThreadPoolExecutor(len(days)) as pool:
        for day, started in zip(days, pool.map(started_by_cron, days), strict=True):
            assert {job for job, text in schedules.items() if is_due(text, day)} == started & schedules.keys(), day
