"""The one rule for the names of jobs."""

from __future__ import annotations

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from slimjobs.eventlog.events.names import is_basic_name, job_name, object_prefix
from slimjobs.eventlog.events.runs import RunId, job_object_name


@pytest.mark.parametrize(
    ("text", "name"),
    [
        ("fibonacci", "fibonacci"),
        ("Default", "default"),
        ("a-1", "a-1"),
        ("123", "123"),
        ("x" * 52, "x" * 52),
        ("X", "x"),
        ("My_Job.v2", "my_job.v2"),
    ],
)
def test_valid_name_is_lower_cased(text: str, name: str) -> None:
    assert job_name(text) == name


@pytest.mark.parametrize(
    "text",
    [
        "",
        ".",
        "..",
        "x" * 53,
        "-ab",
        "ab-",
        "_ab",
        "ab.",
        "a/b",
        "a b",
        "abc\n",
        "h\u00f6he",
        "\u212aelvin",
        "\u0661\u0662\u0663",
    ],
    ids=ascii,
)
def test_invalid_name_is_rejected(text: str) -> None:
    assert job_name(text) is None


@given(st.text())
def test_job_name_gives_valid_object_name(text: str) -> None:
    name = job_name(text)
    if name is not None:
        object_name = job_object_name(name, RunId(bytes(10)))
        assert len(object_name) <= 63
        assert object_name.isascii()
        assert object_name == object_name.lower()


@given(st.from_regex(r"[a-z0-9]([a-z0-9._-]{0,50}[a-z0-9])?", fullmatch=True))
def test_object_name_is_a_dns_label(name):
    assert re.fullmatch(r"[a-z0-9][a-z0-9-]{0,61}[a-z0-9]", job_object_name(name, RunId(bytes(10))))
    assert object_prefix(name) == name or not is_basic_name(name)


def test_similar_names_have_different_objects():
    names = ["a-b", "a_b", "a.b", "x" * 33, "x" * 34, "x" * 51 + "a", "x" * 51 + "b"]
    assert len(set(map(object_prefix, names))) == len(names)


def test_object_prefix_is_stable():
    assert object_prefix("a_b") == "a-b-c311a49b"
