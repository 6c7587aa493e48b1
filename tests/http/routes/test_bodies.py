"""Request bodies: what is accepted, what is refused, and that all errors are reported at once, with their places."""

from __future__ import annotations

import json
import tracemalloc
from collections.abc import Mapping, Sequence
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from slimjobs.core.configuration.fields.environments import REFERENCES
from slimjobs.core.configuration.fields.job_fields import OVERRIDE_KEYS
from slimjobs.core.configuration.readers import MAX_TEXT_BYTES
from slimjobs.core.decide.errors import FieldError
from slimjobs.core.json.strict import MAX_VALUES
from slimjobs.core.node.backups.document import document, head_of, read_head
from slimjobs.core.node.backups.document import read as read_backup
from slimjobs.eventlog.events.definitions import EnvironmentVariable, Overrides, Resources, RestartPolicy
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, ScheduleId
from slimjobs.http.routes.bodies import BadBody
from slimjobs.http.routes.schedules.schedule_body import read_schedule
from slimjobs.http.routes.triggers.trigger_bodies import MAX_BATCH, NamedTrigger, read_batch, read_trigger
from slimjobs.projections.schedules.backups import Backup, BackupSchedule


def problems_of(body: bytes | Any) -> dict[str, str]:
    """Everything that is wrong with the body of a trigger: details by JSON pointer."""
    content = body if isinstance(body, bytes) else json.dumps(body).encode()
    with pytest.raises(BadBody) as refused:
        read_trigger(content)
    return {problem.pointer: problem.detail for problem in refused.value.problems}


@pytest.mark.parametrize("body", [b"", b" \r\n\t", b"{}", b"null", b" null\n", b'{"Args": null}'])
def test_empty_body_has_no_overrides(body: bytes) -> None:
    assert read_trigger(body)[0] == Overrides()


def test_documented_keys_are_read() -> None:
    body = {
        "Image": "axaguildev/fibonacci-batch:1.0.1",
        "Args": ["42", "43"],
        "DependsOn": ["fibonacci2"],
        "Resources": {"Requests": {"cpu": "0.2", "Memory": "204800Ki"}, "Limits": {"CPU": 1}},
        "Environments": [
            {"name": "A", "value": "1"},
            {"Name": "B", "Value": ""},
            {"name": "C"},
            {"name": "D", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k", "optional": True}}},
        ],
        "BackoffLimit": 1,
        "TtlSecondsAfterFinished": 100,
        "RestartPolicy": "OnFailure",
    }
    assert read_trigger(json.dumps(body).encode())[0] == Overrides(
        args=("42", "43"),
        image="axaguildev/fibonacci-batch:1.0.1",
        resources=Resources({"cpu": "200m", "memory": "200Mi"}, {"cpu": "1"}),
        environments=(
            EnvironmentVariable("A", "1"),
            EnvironmentVariable("B", ""),
            EnvironmentVariable("C", ""),
            EnvironmentVariable("D", None, b'{"secretKeyRef":{"key":"k","name":"s","optional":true}}'),
        ),
        depends_on=("fibonacci2",),
        backoff_limit=1,
        ttl_seconds_after_finished=100,
        restart_policy=RestartPolicy.ON_FAILURE,
    )


def test_empty_list_differs_from_absent_key() -> None:
    assert read_trigger(b'{"DependsOn": [], "Args": []}')[0] == Overrides(args=(), depends_on=())


def test_empty_image_means_default() -> None:
    assert read_trigger(b'{"Image": ""}')[0] == Overrides()


@pytest.mark.slow
@given(st.lists(st.sampled_from(sorted(OVERRIDE_KEYS.values())), unique=True), st.randoms(use_true_random=False))
def test_keys_ignore_case_and_order(keys: list[str], chance: Any) -> None:
    values: dict[str, Any] = {
        "Args": ["x"],
        "Image": "i",
        "Resources": {},
        "Environments": [],
        "DependsOn": [],
        "BackoffLimit": 3,
        "TtlSecondsAfterFinished": 4,
        "RestartPolicy": "Never",
        "Priority": 5,
        "NotBefore": 1_800_000_000_000,
        "ConcurrencyKey": "acme",
        "Parameters": {"DAYS": 7},
    }
    usual = {key: values[key] for key in keys}
    shuffled = chance.sample(keys, len(keys))
    odd = {"".join(chance.choice((c.lower(), c.upper())) for c in key): values[key] for key in shuffled}
    assert read_trigger(json.dumps(odd).encode())[0] == read_trigger(json.dumps(usual).encode())[0]


@pytest.mark.parametrize(
    ("body", "pointer", "detail"),
    [
        (b"{", "", "not JSON"),
        (b'{"Args": [1,,]}', "", "not JSON"),
        (b"{'Args': []}", "", "not JSON"),
        (b'{"Args": []} {}', "", "not JSON: Extra data"),
        (b'{"Args": [] // all}', "", "not JSON"),
        (b'{"BackoffLimit": NaN}', "", "NaN is not a JSON number"),
        (b'{"BackoffLimit": 01}', "", "not JSON"),
        (b'"text"', "", "the body must be an object, not a string"),
        (b"[]", "", "the body must be an object, not an array"),
        (b"false", "", "the body must be an object, not a boolean"),
        (b'{"Args": ["\xff"]}', "", "not UTF-8 (at byte 11)"),
        (b"\xff\xfe{\x00}", "", "not valid UTF-16"),
        (b'{"Args": ["a\nb"]}', "", "not JSON: Invalid control character"),
        (b"[" * 100_000, "", "nested too deeply"),
        (b'{"Args":' * 130_000, "", "nested too deeply"),
        (b'{"Args": ["\\ud800"]}', "/Args/0", "an unpaired surrogate"),
        (b'{"Args": ["\\u0000"]}', "/Args/0", "NUL"),
        (b'{"Imge": "x"}', "/Imge", "unknown key 'Imge'; did you mean 'Image'?"),
        (b'{"\\ud800": 1}', "/\\ud800", "unknown key"),
        (b'{"a/b~c": 1}', "/a~1b~0c", "unknown key"),
        (b'{"Args": [], "Args": []}', "/Args", "'Args' is given twice"),
        (b'{"Args": [], "aRGS": []}', "/aRGS", "'Args' is given twice"),
        (b'{"\\u0041rgs": [], "Args": []}', "/Args", "'Args' is given twice"),
        (b'{"Args": "42"}', "/Args", "must be an array of strings, not a string"),
        (b'{"Args": [[42]]}', "/Args/0", "must be a string, not an array"),
        (b'{"Args": [null]}', "/Args/0", "must be a string, not null"),
        (b'{"Image": ["x"]}', "/Image", "must be a string, not an array"),
        (b'{"Image": "a b"}', "/Image", "no spaces"),
        (b'{"BackoffLimit": -1}', "/BackoffLimit", "a whole number from 0 to 2147483647, not -1"),
        (b'{"BackoffLimit": 2147483648}', "/BackoffLimit", "not 2147483648"),
        (b'{"BackoffLimit": 1.5}', "/BackoffLimit", "not 1.5"),
        (b'{"BackoffLimit": 1e400}', "/BackoffLimit", "not 1e400"),
        (b'{"BackoffLimit": true}', "/BackoffLimit", "not a boolean"),
        (b'{"BackoffLimit": "1.000"}', "/BackoffLimit", 'not "1.000"'),
        (b'{"BackoffLimit": ' + b"9" * 100_000 + b"}", "/BackoffLimit", "whole number"),
        (b'{"RestartPolicy": "Always"}', "/RestartPolicy", "must be one of Never, OnFailure"),
        (b'{"DependsOn": ["Not_A_Name"]}', "/DependsOn/0", "can have this name"),
        (b'{"Resources": []}', "/Resources", "must be an object, not an array"),
        (b'{"Resources": {"limit": {}}}', "/Resources/limit", "did you mean 'Limits'?"),
        (b'{"Resources": {"Limits": {"cpu": "1x"}}}', "/Resources/Limits/cpu", "cannot be read"),
        (b'{"Resources": {"Limits": {"cpu": "-1"}}}', "/Resources/Limits/cpu", "not be negative"),
        (b'{"Resources": {"Limits": {"cpu": null}}}', "/Resources/Limits/cpu", "not null"),
        (b'{"Resources": {"Limits": {"cpu": "1e999999"}}}', "/Resources/Limits/cpu", "cannot be read"),
        (b'{"Resources": {"Limits": {"cpu": "1", "cpu": "2"}}}', "/Resources/Limits/cpu", "given twice"),
        (b'{"Resources": {"Limits": {"cpu": "1", "Cpu": "2"}}}', "/Resources/Limits/Cpu", "given twice"),
        (b'{"Environments": {}}', "/Environments", "must be an array of variables"),
        (b'{"Environments": ["A"]}', "/Environments/0", "must be an object, not a string"),
        (b'{"Environments": [{"value": "x"}]}', "/Environments/0", "'name' is missing"),
        (b'{"Environments": [{"name": ""}]}', "/Environments/0/name", "not be empty"),
        (b'{"Environments": [{"name": "A=B"}]}', "/Environments/0/name", "not be empty or contain '='"),
        (b'{"Environments": [{"name": "A", "value": []}]}', "/Environments/0/value", "must be a string"),
        (b'{"Environments": [{"name": "A"}, {"name": "A"}]}', "/Environments/1", "set twice"),
        (b'{"Environments": [{"name": "A", "valueFrom": {}}]}', "/Environments/0/valueFrom", "exactly one"),
        (
            b'{"Environments": [{"name": "A", "value": "x", "valueFrom": {"fieldRef": {}}}]}',
            "/Environments/0",
            "not both",
        ),
        (
            b'{"Environments": [{"name": "A", "valueFrom": {"secretRef": {}}}]}',
            "/Environments/0/valueFrom/secretRef",
            "did you mean 'secretKeyRef'?",
        ),
    ],
    ids=lambda value: ascii(value)[:60],
)
def test_invalid_value_has_pointer(body: bytes, pointer: str, detail: str) -> None:
    assert detail in problems_of(body)[pointer]


def test_invalid_quantity_is_omitted_from_partial() -> None:
    with pytest.raises(BadBody) as bad:
        read_trigger(b'{"Resources": {"Requests": {"cpu": "much", "memory": "1Gi"}}}')
    [read] = bad.value.partial
    assert read == Overrides(resources=Resources({"memory": "1Gi"}))


def test_all_errors_are_reported_together() -> None:
    wrong = {"Imge": 1, "Args": [None, "ok", {}], "BackoffLimit": -1, "Resources": {"Limits": {"cpu": "?"}}}
    assert set(problems_of(wrong)) == {"/Imge", "/Args/0", "/Args/2", "/BackoffLimit", "/Resources/Limits/cpu"}


def test_pointer_counts_invalid_items():
    assert set(problems_of({"DependsOn": [1, "ok", "Not_A_Name"]})) == {"/DependsOn/0", "/DependsOn/2"}


def test_error_list_is_bounded() -> None:
    problems = problems_of({f"Argz{at}": 1 for at in range(20_000)})
    assert len(problems) == 101
    assert problems[""] == "19900 further problems are not listed"


def test_string_length_limit() -> None:
    longest = "é" * (MAX_TEXT_BYTES // 2)
    assert read_trigger(json.dumps({"Args": [longest]}).encode())[0].args == (longest,)
    assert "at most 131071 bytes" in problems_of({"Args": [longest + "éé"]})["/Args/0"]


def test_item_count_limit() -> None:
    assert "at most 1000 strings" in problems_of({"Args": [""] * 1001})["/Args"]
    assert "at most 1000 variables" in problems_of({"Environments": [{}] * 1001})["/Environments"]


def test_batch_is_array_or_ndjson() -> None:
    lines = (NamedTrigger("fibonacci", Overrides(args=("42",))), NamedTrigger("other", Overrides()))
    array = read_batch(b' [{"Name": "Fibonacci", "Args": ["42"]},\n {"name": "other"}]')
    assert (array.triggers, array.lines) == (lines, None)
    ndjson = read_batch(b'{"Name": "Fibonacci", "Args": ["42"]}\r\n\n{"name": "other"}\n')
    assert (ndjson.triggers, ndjson.lines) == (lines, (1, 3))


def test_body_may_have_a_bom() -> None:
    assert read_trigger(b'\xef\xbb\xbf{"Args": ["x"]}')[0] == read_trigger(b'{"Args": ["x"]}')[0]
    for batch in (b'[{"Name": "one"}, {"Name": "two"}]', b'{"Name": "one"}\r\n{"Name": "two"}\r\n'):
        assert read_batch(b"\xef\xbb\xbf" + batch) == read_batch(batch)


def test_batch_errors_have_line_numbers() -> None:
    with pytest.raises(BadBody) as refused:
        read_batch(b'{"Name": "fibonacci"}\n\n{"Name": "-"}\n{oops\n[]\n{"Args": [null]}')
    assert refused.value.lines == (1, 3, 4, 5, 6)
    assert [problem.pointer for problem in refused.value.problems] == ["/1/Name", "/2", "/3", "/4", "/4/Args/0"]


@pytest.mark.parametrize("body", [b"", b"\n\n", b"[]", b"[" + b"{}," * MAX_BATCH + b"{}]"])
def test_empty_or_oversized_batch_is_rejected(body: bytes) -> None:
    with pytest.raises(BadBody, match=f"a batch must have 1 to {MAX_BATCH} jobs"):
        read_batch(body)


@pytest.mark.parametrize("value", [b"0", b"{}", b"[]", b'""'])
def test_many_short_values_are_rejected_early(value: bytes) -> None:
    body = b'{"Args": [' + value + (b"," + value) * MAX_VALUES + b"]}"
    tracemalloc.start()
    try:
        assert problems_of(body) == {"": f"it has more than {MAX_VALUES} values"}
        assert tracemalloc.get_traced_memory()[1] < 8 * len(body)
    finally:
        tracemalloc.stop()


def test_commas_in_strings_do_not_count() -> None:
    text = '\\",' * 20_000 + "," * 70_000
    assert read_trigger(json.dumps({"Args": [text, text]}).encode())[0] == Overrides(args=(text, text))


Json = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=True) | st.text(),
    lambda inner: st.lists(inner) | st.dictionaries(st.sampled_from(sorted(OVERRIDE_KEYS.values())) | st.text(), inner),
)


@pytest.mark.slow
@given(st.binary() | Json.map(lambda value: json.dumps(value).encode()) | st.text().map(str.encode))
@example(b'{"Name":"\\ud800"}')
@example(b'{"Resources":{"Limits":{"\\ud800":"1"}}}')
@example(b'{"Environments":[{"name":"A","valueFrom":{"secretKeyRef":{"\\ud800":"1"}}}]}')
def test_fuzzed_body_parses_or_gives_valid_error(body: bytes) -> None:
    for read in (read_trigger, read_batch):
        problems: Sequence[FieldError] | None = None
        try:
            read(body)
        except BadBody as refused:
            problems = refused.problems
        assert problems is None or "".join(each.pointer + each.detail for each in problems).encode()


VALUES = st.fixed_dictionaries(
    {},
    optional={
        "Args": st.lists(st.text(st.characters(exclude_characters="\0", exclude_categories=["Cs"]))),
        "DependsOn": st.lists(st.from_regex(r"[a-z0-9]{1,10}", fullmatch=True)),
        "BackoffLimit": st.integers(0, 2**31 - 1),
        "TtlSecondsAfterFinished": st.integers(0, 2**31 - 1),
        "RestartPolicy": st.sampled_from(RestartPolicy),
        "Image": st.from_regex(r"[a-z0-9/:.@-]{1,50}", fullmatch=True),
    },
)


@pytest.mark.slow
@given(VALUES)
def test_body_round_trip(values: dict[str, Any]) -> None:
    read = read_trigger(json.dumps(values).encode())[0]
    assert read == Overrides(
        args=tuple(values["Args"]) if "Args" in values else None,
        image=values.get("Image"),
        depends_on=tuple(values["DependsOn"]) if "DependsOn" in values else None,
        backoff_limit=values.get("BackoffLimit"),
        ttl_seconds_after_finished=values.get("TtlSecondsAfterFinished"),
        restart_policy=values.get("RestartPolicy"),
    )
    [line] = read_batch(json.dumps([{"Name": "fibonacci", **values}]).encode()).triggers
    assert line == NamedTrigger("fibonacci", read)


TEXTS = st.text(st.characters(exclude_categories=["Cs"]), max_size=5)
QUANTITIES = st.sampled_from(["1", "100m", "0.5", "1e3", "64Mi"])
FIELDS = st.dictionaries(
    st.sampled_from(sorted({key for needed, allowed in REFERENCES.values() for key in needed + allowed})),
    st.one_of(TEXTS, st.booleans(), QUANTITIES, st.none()),
)
PLANS = st.fixed_dictionaries(
    {"Schedule": st.sampled_from(["@daily", "*/5 8-18 * * MON-FRI"])},
    optional={
        "TimeZone": st.sampled_from(["UTC", "Europe/Paris"]),
        "ConcurrencyPolicy": st.sampled_from(ConcurrencyPolicy),
        "StartingDeadlineSeconds": st.integers(0, 2**31 - 1),
        "Args": st.lists(TEXTS),
        "Image": TEXTS,
        "DependsOn": st.lists(st.from_regex(r"[a-z0-9.-]{1,3}", fullmatch=True), max_size=2),
        "Resources": st.fixed_dictionaries({}, optional={"Limits": st.dictionaries(st.just("cpu"), QUANTITIES)}),
        "Environments": st.lists(
            st.fixed_dictionaries(
                {"name": TEXTS},
                optional={
                    "value": TEXTS,
                    "valueFrom": st.dictionaries(st.sampled_from(sorted(REFERENCES)), FIELDS, min_size=1, max_size=1),
                },
            ),
            max_size=2,
        ),
    },
)


@pytest.mark.slow
@given(PLANS)
@example({"Schedule": "@daily", "Environments": [{"name": "A", "valueFrom": {"fieldRef": {}}}]})
@example({"Schedule": "@daily", "Environments": [{"name": "A", "valueFrom": {"fieldRef": {"fieldPath": "spec"}}}]})
def test_accepted_schedule_survives_backup(plan: Mapping[str, object]) -> None:
    try:
        planned = read_schedule(json.dumps(plan).encode(), "UTC")
    except BadBody:
        return
    backup = Backup("c1", 1, 2, (BackupSchedule(ScheduleId(b"schedule-1"), "fib", planned.plan, next_due=3),))
    assert read_backup(read_head(document(head_of(backup)))) == backup


def test_batch_line_may_have_carriage_returns_inside():
    body = b'{"Name": "fib", "Environments": [{"name": "A", "value": "1"},\r{"name": "B", "value": "2"}]}'
    assert read_batch(body) == read_batch(body.replace(b"\r", b" "))
