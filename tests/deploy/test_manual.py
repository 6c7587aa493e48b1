"""The README, the tutorial and the recipes work as printed, on a terminal. Only ports and /tmp are replaced.

The recipe for Compose needs an engine, so tests/e2e/test_image.py runs it. The one for signing in needs nginx and a
browser: tests/e2e/dashboard/test_nginx.py.
"""

import re

import pytest

from tests.support.client_alone import copy_client
from tests.support.clocks import seconds_to_midday, shifted_clock
from tests.support.documents import REPOSITORY, blocks, read
from tests.support.shell import run_in_shell
from tests.support.transcripts import Transcript, matches, saved_files

pytestmark = pytest.mark.slow

RECIPES = sorted(
    {f"recipes/{page.stem}" for page in REPOSITORY.glob("docs/recipes/*.md")} - {"recipes/compose", "recipes/sign-in"}
)
FAILING_COMMANDS = {
    "getting-started": ["slimjobs check bad.yaml", "slimjobs status", "slimjobs wait $RUN", "slimjobs status"],
    "recipes/ci-token": ["slimjobs run drop-database"],
    "recipes/crontab": ["slimjobs try jobs.yaml tar"],
    "recipes/flaky-import": ["slimjobs run --logs import broken.csv"],
    "recipes/heartbeat": ["slimjobs try jobs.yaml heartbeat"],
    "recipes/leaked-token": ["slimjobs status"],
    "recipes/many-items": ["slimjobs wait $ALBUM"],
    "reference/deadlines": [
        "slimjobs simulate jobs.yaml --from 2027-03-22 --takes export=3h30m --takes report=1h --strict"
    ],
    "recipes/parameters-and-result": ["slimjobs run --param CUSTOMER=acme --param DAYS=0 invoice"],
    "recipes/three-teams": [
        "SLIMJOBS_TOKEN=$BILLING slimjobs status 'billing-*'",
        "SLIMJOBS_TOKEN=$DATA slimjobs run billing-invoices",
    ],
}


@pytest.mark.dated
def test_readme_runs_replays_and_simulates(tmp_path):
    _, first_job, *others = blocks("README.md", "sh")  # the installation needs an index, so the tests' own stands in
    start, stop = re.search(r"Run it with `(.*?)`, and stop the node with `(.*?)`", read("README.md")).groups()
    usage = "echo =====\n".join([f"{first_job}cp ../app.py .\n{start}\n{stop}\n", *others])
    rest, replay, simulation = run_in_shell(f"set -e\n{usage}", tmp_path, saved_files("README.md")).split("=====\n")
    assert "hello Ada\n" in rest
    assert "hello Linus\n" in rest
    grace, ada = re.search(r'"Id":"(\w+)".*greet/(\w+) succeeded', rest, re.S).groups()
    assert (grace in replay, ada in replay) == (True, False)
    assert "greet skipped an instant 15 times" in simulation


def test_readme_shows_why_its_node_does_not_start(tmp_path):
    _, first_job, *_ = blocks("README.md", "sh")
    start = first_job[: first_job.index("\ncurl ")]
    assert "SlimFaas__MaxQueuedJobs" in run_in_shell(start, tmp_path, {}, SlimFaas__MaxQueuedJobs="many")


def test_readme_shows_the_mail_of_its_failed_dump(tmp_path):
    [jobs], [mail] = blocks("README.md", "yaml"), blocks("README.md", "text")
    files = {
        "jobs.yaml": jobs.replace("/backups/", "/tmp/").replace("//localhost", "//localhost:5001"),
        "inbox.py": saved_files("docs/recipes/alert-by-mail.md")["inbox.py"],
        "pg_dump": f"#!/bin/sh\necho '{mail.splitlines()[-1]}' >&2; exit 1\n",
    }
    script = """
        set -e; chmod +x pg_dump
        slimjobs check --strict jobs.yaml > /dev/null
        PATH=$PWD:$PATH slimjobs serve jobs.yaml 2> node.log &
        curl -fs --retry 30 --retry-delay 1 --retry-connrefused 127.0.0.1:5000/ready > /dev/null
        slimjobs run dump > /dev/null
        python3 inbox.py
        kill $!; wait $!
    """
    printed = run_in_shell(script, tmp_path, files, SlimFaas__BackoffSeconds="1", **shifted_clock(seconds_to_midday()))
    assert matches(mail.replace("db1", "..."), printed), printed


@pytest.mark.parametrize(("start", "line_end"), [("", "\n"), ("", "\r\n"), ("\ufeff", "\r\n")])
def test_job_gets_the_variables_of_its_env_file_and_its_arguments(tmp_path, start, line_end):
    [jobs] = (text for text in blocks("docs/reference/configuration.md", "yaml") if ".env" in text)
    files = {
        "jobs.yaml": jobs.replace("/srv/", "/tmp/"),
        "shop/.env": start + "REGION=eu\n# A comment.\n\nOWNER='Ada Lovelace'\n".replace("\n", line_end),
        "shop/export": '#!/bin/sh\necho "exported $1 in $REGION for $OWNER"\n',
    }
    printed = run_in_shell("chmod +x shop/export; slimjobs try jobs.yaml export orders", tmp_path, files)
    assert "exported orders in eu for Ada Lovelace\n" in printed


@pytest.mark.parametrize("name", ["getting-started", "reference/deadlines", *RECIPES])
def test_commands_print_what_the_page_shows(name, tmp_path):
    page = f"docs/{name}.md"
    transcript = Transcript(page)
    can_fire = "Schedules:" in read(page) and "slimjobs serve" in transcript.script
    clock = shifted_clock(seconds_to_midday()) if can_fire else {}
    if "slimjobs_client" in read(page):
        copy_client(tmp_path)
    output = run_in_shell(transcript.script, tmp_path, saved_files(page), **clock)
    transcript.check(output, failing=FAILING_COMMANDS.get(name, ()))
