"""`OnSuccess` and `OnFailure` in the configuration."""

import json

import pytest

from slimjobs.core.configuration.document.jobs import read_configuration

PUBLIC = {"Visibility": "Public"}


def read(**definitions):
    return read_configuration(json.dumps({"Configurations": definitions}))


@pytest.mark.parametrize(
    ("first", "second"),
    [({}, {}), ({}, PUBLIC), (PUBLIC, PUBLIC), (PUBLIC, {"AllowPublicParents": True})],
)
def test_allowed_follow_up_is_read(first, second):
    result = read(First={"onsuccess": ["Second", "third"], **first}, second=second, third=PUBLIC)
    assert result.configuration.definitions["first"].on_success == ("second", "third")


@pytest.mark.parametrize(
    ("first", "text"),
    [
        ({"OnFailure": ["secund"]}, "'secund' is not defined; did you mean 'second'?"),
        ({"OnFailure": ["default"]}, "'default' is not defined"),
        ({"OnFailure": ["first"]}, "cycle: first -> first"),
        ({"OnFailure": ["second"], **PUBLIC}, "set AllowPublicParents to true in 'second'"),
        ({"OnFailure": ["second", "Second"]}, "'second' is given twice"),
        ({"OnFailure": [f"job-{at}" for at in range(11)]}, "at most 10 follow-ups"),
        ({"OnFailure": ["a b"]}, "'a b' is not a valid job name"),
        ({"OnFailure": "second"}, "an array"),
    ],
)
def test_invalid_follow_up_names_its_place(first, text):
    [problem] = read(first=first, second={}).problems
    assert (text in problem.text, problem.path.startswith("$.Configurations.first.OnFailure")) == (True, True), problem


def test_cycle_over_both_lists_is_refused():
    problems = read(one={"OnSuccess": ["two"]}, two={"OnFailure": ["three"]}, three={"OnSuccess": ["one"]}).problems
    assert problems[0].text == "follow-ups must not form a cycle: one -> two -> three -> one"
