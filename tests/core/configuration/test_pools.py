"""`Pools`, `Pool` and `NumberParallelPerKey` in the configuration."""

import json

import pytest

from slimjobs.core.configuration.advice.job_warnings import configuration_warnings
from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.configuration.severity import Severity


def read(pools, **job):
    return read_configuration(json.dumps({"Pools": pools, "Configurations": {"job": job, "item": {}}}))


def test_names_are_not_case_sensitive():
    configuration = read({"DB": {"slots": 5}}, Pool="Db").configuration
    assert (configuration.pools, configuration.definitions["job"].pool) == ({"db": (5, 0)}, "db")


@pytest.mark.parametrize(
    ("pools", "job", "error"),
    [
        ({"database": {"Slots": 1}}, {"Pool": "databse"}, "did you mean 'database'?"),
        ({"db": {"Slots": 0}}, {"Pool": "db"}, "from 1 to"),
        ({"db": 5}, {"Pool": "db"}, '{"Slots": 5}'),
        ({"db": {"Slots": 1, "MinHoldSeconds": 86_401}}, {"Pool": "db"}, "from 0 to 86400"),
        ({name: {"Slots": 5001, "MinHoldSeconds": 1} for name in "ab"}, {}, "at most 10000 slots together"),
        ({"db": {}}, {}, "Slots"),
        ({"a b": {"Slots": 1}}, {}, "named like a job"),
        ({f"p{number}": {"Slots": 1} for number in range(201)}, {}, "at most 200 pools"),
        ({}, {"Pool": ["db"]}, "a string"),
        ({}, {"NumberParallelPerKey": 0}, "from 1 to"),
        ({"db": {"Slots": 1}}, {"Pool": "db", "GroupOf": ["item"]}, "Pool"),
    ],
)
def test_mistake_gives_one_error(pools, job, error):
    [problem] = read(pools, **job).problems
    assert error in str(problem)


def test_cap_per_key_without_effect_is_a_warning():
    [warning] = configuration_warnings(read({}, NumberParallelPerKey=1).configuration, None)
    assert warning.text == "job: NumberParallelPerKey has no effect, since NumberParallelJob is only 1"


@pytest.mark.parametrize(
    ("pool", "job", "advised"),
    [
        ("api", {"Pool": "api"}, ["job"]),
        ("api", {"Pool": "api", "BackoffLimit": 0}, []),
        ("api", {"Pool": "api", "Requeue": {"Times": 3}}, []),
        ("all", {"GroupOf": ["item"]}, ["item"]),
    ],
)
def test_further_attempts_in_a_pool_with_holds_get_advice(pool, job, advised):
    found = configuration_warnings(read({pool: {"Slots": 1, "MinHoldSeconds": 60}}, **job).configuration, None)
    expected = [(f"{name}: BackoffLimit is 1", Severity.ADVICE) for name in advised]
    assert [(each.text.partition(",")[0], each.severity) for each in found] == expected
