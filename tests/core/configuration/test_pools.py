"""`Pools`, `Pool` and `NumberParallelPerKey` in the configuration."""

import json

import pytest

from slimjobs.core.configuration.job_warnings import configuration_warnings
from slimjobs.core.configuration.jobs import read_configuration


def read(pools, **job):
    return read_configuration(json.dumps({"Pools": pools, "Configurations": {"job": job, "item": {}}}))


def test_names_are_not_case_sensitive():
    configuration = read({"DB": {"slots": 5}}, Pool="Db").configuration
    assert (configuration.pools, configuration.definitions["job"].pool) == ({"db": 5}, "db")


@pytest.mark.parametrize(
    ("pools", "job", "error"),
    [
        ({"database": {"Slots": 1}}, {"Pool": "databse"}, "did you mean 'database'?"),
        ({"db": {"Slots": 0}}, {"Pool": "db"}, "from 1 to"),
        ({"db": 5}, {"Pool": "db"}, '{"Slots": 5}'),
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
