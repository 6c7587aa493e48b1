"""`status`, `missing`, `list` and `history` take patterns, and tell a team of the work that its jobs wait for."""

import json

import pytest

from slimjobs.client import Client, RequestInvalid
from slimjobs.testing import AttemptOutcome, Simulation
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.support.builds import LAST_CODE, extract_release
from tests.support.nodes import node
from tests.support.teams import STEP, company_after_a_bad_night

pytestmark = pytest.mark.slow

COMMANDS = "status", "missing", "list", "history"


@pytest.fixture(scope="module")
def company():
    with company_after_a_bad_night() as simulation:
        yield simulation


def command(service, line, code=0, token="ops"):
    tokens = getattr(service, "tokens", {})
    settings = {"SLIMJOBS_TOKEN": tokens[token]} if tokens else {}
    done = slimjobs_in_process(*line.split(), SLIMJOBS_URL=service.url, **settings)
    assert done.returncode == code, done
    return done


def jobs_of(done):
    return [each["Job"] for each in json.loads(done.stdout)]


def test_status_with_a_pattern_says_what_the_teams_token_would_see(company):
    printed = command(company, "status billing-*", 1).stdout
    assert printed == command(company, "status", 1, token="billing").stdout
    assert "billing-run: since " in printed
    assert "data-import" not in printed
    assert "shop-sync" not in printed


def test_status_names_what_a_fault_holds_up(company):
    printed = command(company, "status", 1).stdout
    assert "\n  it holds up billing-run\n" in printed
    assert "billing-run:" not in printed


def test_status_of_healthy_jobs_succeeds_beside_the_faults_of_others(company):
    assert command(company, "status BILLING-mail").stdout.startswith("nothing needs attention")


def test_missing_does_not_tell_a_waiting_team_that_all_is_done(company):
    for line, token in (("missing", "billing"), ("missing billing-run", "billing"), ("missing billing-*", "ops")):
        done = command(company, line, 1, token)
        assert "no work is missing" not in done.stderr
        assert "it waits for the missing work of a job before it" in done.stderr
    assert "the missing work of data-import" in command(company, "missing billing-run").stderr
    assert "no work is missing" in command(company, "missing billing-mail", token="billing").stderr


def test_several_patterns_select_the_jobs_of_each(company):
    assert jobs_of(command(company, "missing shop-*,data-* --json")) == ["data-import", "shop-sync"]
    assert jobs_of(command(company, "missing shop-* --json")) == ["shop-sync"]


def test_list_has_the_matching_jobs(company):
    status = json.loads(command(company, "list billing-* --json").stdout)
    assert [each["Name"] for each in status["Definitions"]] == ["billing-mail", "billing-run"]
    assert "warehouse" not in json.dumps(status)


def test_history_is_filtered_before_its_limit_and_keeps_an_administrators_details(company):
    done = command(company, "history billing-* --limit 1 --json")
    [run] = json.loads(done.stdout)
    assert run["Job"] == "billing-mail"
    assert run["Caller"] is not None
    assert "filters: 'billing-*' --limit 1" in done.stderr


@pytest.mark.parametrize("name", COMMANDS)
def test_pattern_that_matches_no_job_is_an_error(company, name):
    assert "the pattern 'biling-*' matches no job" in command(company, f"{name} shop-*,biling-*", 2).stderr
    assert "must be 1 to 20 patterns" in command(company, f"{name} billing-[a]*", 2).stderr


@pytest.mark.parametrize("name", COMMANDS)
def test_pattern_widens_no_rights_and_confirms_no_hidden_name(company, name):
    hidden = command(company, f"{name} data-*", 2, token="billing").stderr
    assert hidden == command(company, f"{name} none-*", 2, token="billing").stderr.replace("none", "data")
    done = slimjobs_in_process(name, "*", SLIMJOBS_URL=company.url, SLIMJOBS_TOKEN=company.tokens["billing"])
    assert "billing-" in done.stdout + done.stderr
    assert "shop-sync" not in done.stdout + done.stderr


def test_external_caller_matches_only_public_jobs(company):
    client = Client(company.url, token="0" * 64)
    assert [run.job for run in client.runs(jobs="*")] == ["shop-sync"]
    with pytest.raises(RequestInvalid, match="matches no job that this caller may see"):
        client.attention(jobs="billing-*")


def test_client_takes_patterns(company):
    client = company.client
    assert [(each.kind, each.job) for each in client.attention(jobs="billing-*")] == [("WorkHeldUp", "billing-run")]
    assert [each.holds_up for each in client.attention(jobs=["data-*", "*-run"])] == [("billing-run",)]
    missing = client.missing(jobs="billing-*")
    assert missing
    assert missing.held_up == ("billing-run",)
    with pytest.raises(RequestInvalid, match="matches none of the patterns"):
        client.missing(job="shop-sync", jobs="billing-*")


def test_empty_pattern_does_not_select_everything(company):
    done = slimjobs_in_process("status", "", SLIMJOBS_URL=company.url, SLIMJOBS_TOKEN=company.tokens["ops"])
    assert done.returncode == 2


def test_pause_of_a_pool_concerns_only_the_patterns_of_its_jobs():
    with company_after_a_bad_night() as company:
        command(company, "pool pause warehouse")
        assert "warehouse" in command(company, "status data-*", 1).stdout
        command(company, "status billing-mail")
        command(company, "pool pause all")
        assert "The pool 'all' is paused" in command(company, "status billing-mail", 1).stdout


def test_pattern_selects_among_the_names_that_default_runs():
    with Simulation({"Configurations": {"Default": STEP}}, tokens={"ops": "admin"}) as company:
        for name in ("shop-1", "till-1"):
            company.job(name, behaviour=lambda _: AttemptOutcome(exit_code=3))
            company.client.trigger(name)
        company.advance(600)
        assert jobs_of(command(company, "missing shop-* --json")) == ["shop-1"]
        assert list(json.loads(command(company, "status till-* --json", 1).stdout)["Jobs"]) == ["till-1"]


@pytest.mark.parametrize("pause", ["queue pause default", "pool pause db", "pool pause all"])
def test_pause_concerns_the_names_whose_runs_wait_for_default(pause):
    configuration = {"Configurations": {"Default": {**STEP, "Pool": "db"}}, "Pools": {"db": {"Slots": 1}}}
    with Simulation(configuration, tokens={"ops": "admin", "shop": "read shop-*"}) as company:
        company.client.trigger("till-1")
        company.advance(600)
        command(company, pause)
        company.client.trigger("shop-1")
        assert "paused" in command(company, "status shop-*", 1).stdout
        assert "paused" in command(company, "status", 1, token="shop").stdout
        command(company, "status till-*")


def test_only_the_history_accepts_a_pattern_whose_jobs_are_gone(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    job = {"Command": ["true"], "TtlSecondsAfterFinished": 0}
    with node(tmp_path / "data", {"old-dump": job, "new-dump": job}) as running:
        client = running.ready().client
        for name in ("old-dump", "old-dump", "new-dump"):
            client.wait(client.trigger(name))
    with node(tmp_path / "data", {"new-dump": job}) as running:
        running.ready().settle()
        command(running, "audit keygen key")
        command(running, "archive archive --key key")
        command(running, "status old-*", 2)
        for source in ("", "--directory data", "--archive archive"):
            assert jobs_of(command(running, f"history old-* --limit 1 --json {source}")) == ["old-dump"]
            assert "matches no job" in command(running, f"history odd-* {source}", 2).stderr


def test_older_node_does_not_pass_for_one_that_has_filtered(tmp_path):
    release = extract_release(tmp_path / "tree", release=LAST_CODE)
    with node(tmp_path / "data", {"dump": {"Command": ["true"]}}, build=release) as running:
        running.ready()
        for name in COMMANDS:
            assert "upgrade it" in command(running, f"{name} du*", 1).stderr
