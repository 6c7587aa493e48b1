"""Alerts and deadlines that protect too little get advice on stderr. Stdout and `--strict` stay as they were."""

import json

import pytest
from click.testing import CliRunner

from slimjobs.deploy.cli.operations.check.command import check_configuration

CHAT = {"Url": "http://127.0.0.1/hook", "Format": "Slack"}
FAULTS = {"ops": {**CHAT, "Faults": True}}
MAIL = {"mail": {"Job": "send"}}
NOTIFY = {"Notify": ["chat"]}
MAIL_URL = "smtp://127.0.0.1?from=jobs@example.com&to=ops@example.com"


@pytest.fixture
def advice(capfd):
    def check(jobs, webhooks=(), pools=None, wrap=str):
        jobs = {
            name: job if "GroupOf" in job or name == "Default" else {"Command": ["true"], "BackoffLimit": 0, **job}
            for name, job in jobs.items()
        }
        text = json.dumps({"Configurations": jobs, "Webhooks": {"chat": CHAT, **dict(webhooks)}, "Pools": pools or {}})
        result = CliRunner().invoke(
            check_configuration, ["--strict", "--json", "-"], wrap(text), catch_exceptions=False
        )
        assert (result.exit_code, json.loads(result.stdout)) == (0, {"Valid": True, "Problems": [], "Warnings": []})
        return capfd.readouterr().err

    return check


@pytest.mark.parametrize(
    ("jobs", "is_held"),
    [
        ({"a": {}, "b": {}}, True),
        ({"a": {"NumberParallelJob": 2}}, True),
        ({"a": {}, "Default": {"Command": ["true"]}}, True),
        ({"a": {"Pool": "db"}, "b": {}}, True),
        ({"a": {}}, False),
        ({"a": {}, "send": {"NumberParallelJob": 5}}, False),
        ({"a": {}, "group": {"GroupOf": ["a"]}}, False),
        ({"a": {}, "send": {"GroupOf": ["item"]}, "item": {}}, False),
        ({"a": {"Pool": "db"}, "b": {"Pool": "db"}}, False),
    ],
)
def test_receiver_is_held_only_if_other_jobs_can_fill_the_pool(advice, jobs, is_held):
    text = advice({"send": {}, **jobs}, MAIL, {"all": {"Slots": 2}, "db": {"Slots": 1}})
    assert ("advice: send: " in text and "'Faults: true'" in text) if is_held else not text


def test_holds_let_one_job_fill_the_pool(advice):
    assert "advice: send: " in advice({"send": {}, "a": {}}, MAIL, {"all": {"Slots": 9, "MinHoldSeconds": 60}})


def test_receiver_needs_no_advice_without_the_pool_or_beside_faults(advice):
    assert not advice({"send": {}, "a": {}}, MAIL)
    assert not advice({"send": {}, "a": {}}, MAIL | FAULTS, {"all": {"Slots": 1}})


def test_notify_in_default_names_the_silent_jobs(advice):
    text = advice({"Default": NOTIFY, "told": NOTIFY, **{name: {} for name in "abcde"}})
    assert "its Notify applies only to undeclared names, not to a, b, c and 2 more;" in text
    assert "'Faults: true'" in text


@pytest.mark.parametrize(
    ("jobs", "webhooks"),
    [
        ({}, {}),
        ({"a": NOTIFY}, {}),
        ({"a": {}}, FAULTS),
        ({"send": {}}, MAIL),
        ({"a": {}, "group": {"GroupOf": ["a"], **NOTIFY}}, {}),
    ],
)
def test_notify_in_default_needs_no_advice_if_no_job_is_silent(advice, jobs, webhooks):
    assert not advice({"Default": NOTIFY, **jobs}, webhooks)


@pytest.mark.parametrize("key", ["ActiveDeadlineSeconds", "StartDeadlineSeconds", "ImagePullDeadlineSeconds"])
def test_deadline_in_default(advice, key):
    healthy = {"Default": {key: 60}, "a": {key: 90}, "group": {"GroupOf": ["a"]}}
    assert not advice(healthy)
    assert not advice({"Default": {key: 60}})
    assert not advice({"a": {key: 60}, "b": {}})
    assert f"its {key} applies only to undeclared names, not to b; set it" in advice({**healthy, "b": {}}, FAULTS)


def test_configuration_in_a_manifest_gets_the_advice(advice):
    def config_map(text):
        return json.dumps({"kind": "ConfigMap", "metadata": {"name": "jobs"}, "data": {"jobs.json": text}})

    assert "ConfigMap jobs: default: its Notify" in advice({"Default": NOTIFY, "a": {}}, wrap=config_map)


@pytest.mark.parametrize(
    ("url", "keys", "code", "warning"),
    [
        (MAIL_URL, {}, 0, ""),
        (MAIL_URL, {"Format": "Slack"}, 0, "remove Format"),
        (MAIL_URL, {"SecretVariable": "UNSET"}, 0, "remove SecretVariable"),
        (CHAT["Url"], {}, 1, "has no secret"),
        ("", {}, 1, "cannot be used here"),
    ],
)
def test_only_a_webhook_over_http_needs_a_secret(url, keys, code, warning):
    text = json.dumps({"Webhooks": {"ops": {"UrlVariable": "ALERT_URL", "Faults": True, **keys}}})
    result = CliRunner().invoke(check_configuration, ["--strict", "--json", "-"], text, {"ALERT_URL": url})
    assert result.exception is None if code == 0 else result.exception.code == code
    assert [warning in each for each in json.loads(result.stdout)["Warnings"]] == ([True] if warning else [])


def team(*patterns):
    return {"team": {**CHAT, "Faults": patterns}}


def test_pattern_that_matches_no_job_is_named(advice):
    text = advice({"billing-a": {}}, FAULTS | team("billing-*", "biling-*"))
    assert "the webhook team: its Faults have the pattern 'biling-*', which matches no job here" in text
    assert "'billing-*'" not in text


def test_jobs_whose_faults_reach_nobody_are_named(advice):
    jobs = {"billing-a": {}, "data-a": {}, "Default": {"Command": ["true"]}}
    assert "no webhook gets the faults of default, data-a;" in advice(jobs, team("billing-*"))
    assert not advice(jobs, FAULTS | team("billing-*"))
    assert not advice(jobs)


def test_patterns_for_all_jobs_leave_out_the_service(advice):
    assert "no webhook gets the service's own problems" in advice({"billing-a": {}}, team("billing-*"))


@pytest.mark.parametrize(
    ("direct", "unwatched"), [({}, "log, send"), (team("a", "send"), "log"), (team("log", "send"), ""), (FAULTS, "")]
)
def test_job_that_gets_faults_needs_a_url_beside_it(advice, direct, unwatched):
    jobs = {"send": {"OnFailure": ["log"]}, "log": {}, "a": {}}
    text = advice(jobs, {"pager": {"Job": "send", "Faults": True}, **direct})
    assert f"advice: {unwatched}: a job that passes faults on cannot report" in text if unwatched else not text


def test_patterns_of_a_receiving_job_are_checked_too(advice):
    text = advice({"send": {}}, FAULTS | {"pager": {"Job": "send", "Faults": ["biling-*"]}})
    assert "the webhook pager: its Faults have the pattern 'biling-*'" in text
