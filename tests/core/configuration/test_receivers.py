"""Webhooks with `Job` in a configuration."""

import json

import pytest

from slimjobs.core.configuration.document.jobs import read_configuration, read_texts
from slimjobs.core.configuration.document.texts import ConfigurationText
from slimjobs.core.configuration.fields.webhooks import JobWebhook

MAIL = {"mail": {"Job": "Send"}}
NOTIFIES = {"Notify": ["mail"]}
PUBLIC = {"Visibility": "Public"}
REQUIRES = {"Parameters": {"TO": {"Required": True}}}


def problems(jobs, webhooks=MAIL):
    result = read_configuration(json.dumps({"Webhooks": webhooks, "Configurations": jobs}))
    return [f"{each.path}: {each.text}" for each in result.problems]


def test_receiver_may_be_in_another_file():
    parts = {"Webhooks": MAIL}, {"Configurations": {"send": {}, "dump": NOTIFIES}}
    result = read_texts([ConfigurationText(json.dumps(each)) for each in parts])
    assert result.configuration.webhooks == {"mail": JobWebhook("send")}


@pytest.mark.parametrize(
    ("jobs", "expected"),
    [
        ({"sends": {}}, "'send' is not defined; did you mean 'sends'?"),
        ({"send": PUBLIC}, "'send' must be private"),
        ({"send": {"GroupOf": ["item"]}, "item": PUBLIC}, "'item' must be private"),
        ({"send": REQUIRES}, "'send' requires parameters, which a notification does not have: TO"),
        ({"send": {"GroupOf": ["item"]}, "item": REQUIRES}, "'item' requires parameters"),
        ({"send": NOTIFIES}, "cycle: send -> send"),
        ({"send": {"OnFailure": ["all"]}, "all": {"GroupOf": ["one"]}, "one": NOTIFIES}, "send -> all -> one -> send"),
    ],
)
def test_unsuitable_receiver_is_refused(jobs, expected):
    [problem] = problems(jobs)
    assert problem.startswith("$.Webhooks.mail.Job: ")
    assert expected in problem


def test_receivers_may_form_a_chain_but_no_cycle():
    webhooks, send = MAIL | {"pager": {"Job": "page"}}, {"Notify": ["pager"]}
    assert not problems({"send": send, "page": {}}, webhooks)
    assert "send -> page -> send" in problems({"send": send, "page": NOTIFIES}, webhooks)[0]


def test_public_job_needs_the_consent_of_the_receiver():
    [problem] = problems({"send": {}, "dump": PUBLIC | NOTIFIES})
    assert problem.startswith("$.Configurations.dump.Notify: 'send' is private")
    assert not problems({"send": {"AllowPublicParents": True}, "dump": PUBLIC | NOTIFIES})


@pytest.mark.parametrize(
    ("webhook", "expected"),
    [
        ({"Job": "send", "Url": "http://localhost/hidden"}, "cannot have 'Url'"),
        ({"Job": "send", "Format": "Slack"}, "cannot have 'Format'"),
        ({"Job": "mailto://user:hidden@localhost"}, "expected the name of a job"),
        ({"Job": ["hidden"]}, "expected a string"),
    ],
)
def test_errors_quote_no_value(webhook, expected):
    [problem] = problems({"send": {}}, {"mail": webhook})
    assert expected in problem
    assert "hidden" not in problem
