"""Variables from files in a configuration: their form, who may write one, and the warnings of `check`."""

import json

import pytest

from slimjobs.core.configuration.advice.job_warnings import job_warnings
from slimjobs.core.configuration.document.definitions import read_definition
from slimjobs.core.configuration.settings.settings import OrchestratorKind
from slimjobs.core.decide.overrides.checks import check
from slimjobs.core.json.relaxed import RelaxedDocument
from slimjobs.deploy.cli.operations.check.command import check_configuration
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, Overrides
from slimjobs.eventlog.events.levels import blocking
from slimjobs.eventlog.events.roles import ADMINISTRATOR

JOB = Definition(command=("a",), environments=(EnvironmentVariable("DB", file="/db"),), allow_reference_overrides=True)


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({"valueFrom": {"file": "db"}}, "absolute path"),
        ({"valueFrom": {"file": ""}}, "absolute path"),
        ({"valueFrom": {"file": {"path": "/db"}}}, "string"),
        ({"valueFrom": {"file": "/a\0"}}, "NUL"),
        ({"valueFrom": {"flie": "/db"}}, "'file'"),
        ({"valueFrom": {"file": "/db"}, "value": "a"}, "not both"),
        ({"valueFrom": {"file": "/db", "fieldRef": {"fieldPath": "a"}}}, "exactly one"),
    ],
)
def test_invalid_reference(keys, message):
    parsed = RelaxedDocument(json.dumps({"Environments": [{"name": "DB", **keys}]}))
    read_definition(parsed.root)
    assert message in " ".join(map(str, parsed.problems))


@pytest.mark.parametrize(("name", "path"), [("COPY", "/db"), ("DB", "/other")])
def test_not_even_an_administrator_adds_or_renames_one(name, path):
    [error] = check(JOB, Overrides(environments=(EnvironmentVariable(name, file=path),)), is_trusted=True).invalid
    assert error.pointer == "/Environments/0/valueFrom/file"


def test_only_an_administrator_replaces_one_by_a_value():
    overrides = Overrides(environments=(EnvironmentVariable("DB", "mine"),))
    assert [len(check(JOB, overrides, is_trusted=internal).forbidden) for internal in (True, False)] == [0, 1]


def test_older_nodes_never_get_one():
    assert [addition.name for addition in blocking(JOB, 2)] == ["a variable from a file"]


@pytest.mark.parametrize("kind", OrchestratorKind)
def test_only_kubernetes_cannot_read_one(kind):
    assert any("Environments" in each.text for each in job_warnings("a", JOB, kind, viewer=ADMINISTRATOR)) == (
        kind is OrchestratorKind.KUBERNETES
    )


def test_check_warns_about_literal_secrets(tmp_path, capsys):
    secret = ["PGPASSWORD", "db_pass", "MYSQL_PWD", "GITHUB_TOKEN", "AWS_SECRET_ACCESS_KEY", "Stripe__ApiKey"]
    values = dict.fromkeys([*secret, "PASSWORD_FILE", "TOKEN_URL", "MAX_TOKENS", "BYPASS", "PWD"], "hunter2")
    values |= {"NO_PASSWORD": "", "USE_TOKEN": "true", "SAME_PASSWORD": "$(PASSWORD)"}
    variables = [{"name": name, "value": value} for name, value in values.items()]
    job = {"Command": ["a"], "Environments": [*variables, {"name": "PASSWORD", "valueFrom": {"file": "/db"}}]}
    schedule = {"Schedule": "@daily", "Environments": [{"name": "SECRET", "value": "hunter2"}]}
    file = tmp_path / "jobs.json"
    file.write_text(json.dumps({"Configurations": {"report": job}, "Schedules": {"report": [schedule]}}))
    check_configuration.callback(file, as_json=True)
    printed = capsys.readouterr().out
    assert [warning.split("'")[1] for warning in json.loads(printed)["Warnings"]] == [*secret, "SECRET"]
    assert "hunter2" not in printed
