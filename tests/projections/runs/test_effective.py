"""The effective definition: what a trigger replaces, what is merged, and what always comes from the definition."""

from __future__ import annotations

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from slimjobs.eventlog.events.definitions import (
    Definition,
    EnvironmentVariable,
    Overrides,
    Resources,
    RestartPolicy,
    Visibility,
)
from slimjobs.projections.runs.effective import effective

DEFINED = Definition(
    image="axaguildev/fibonacci-batch:latest",
    images_whitelist=("axaguildev/fibonacci-batch:*",),
    resources=Resources({"cpu": "400m", "memory": "400Mi"}, {"cpu": "400m", "memory": "400Mi"}),
    depends_on=("fibonacci1",),
    environments=(EnvironmentVariable("FIRST", "1"), EnvironmentVariable("SECOND", "2")),
    backoff_limit=1,
    visibility=Visibility.PUBLIC,
    number_parallel_job=2,
    ttl_seconds_after_finished=36000,
    restart_policy=RestartPolicy.NEVER,
    args=("42",),
    command=("fibonacci",),
    pod_template=b"{}",
)


def test_no_overrides_return_the_definition() -> None:
    assert effective(DEFINED, Overrides()) is DEFINED


def test_args_are_replaced_or_cleared() -> None:
    assert effective(DEFINED, Overrides(args=("1", "2"))).args == ("1", "2")
    assert effective(DEFINED, Overrides(args=())).args == ()


def test_image_is_replaced_unless_empty() -> None:
    assert effective(DEFINED, Overrides(image="other:1")).image == "other:1"
    assert effective(DEFINED, Overrides(image="")) is DEFINED


def test_resources_merge_by_kind_and_key() -> None:
    requested = Resources(requests={"cpu": "200m"}, limits={"memory": "200Mi"})

    merged = effective(DEFINED, Overrides(resources=requested)).resources

    assert merged == Resources({"cpu": "200m", "memory": "400Mi"}, {"cpu": "400m", "memory": "200Mi"})


def test_environments_merge_by_name() -> None:
    requested = (EnvironmentVariable("SECOND", "two"), EnvironmentVariable("THIRD", "3"))

    assert effective(DEFINED, Overrides(environments=requested)).environments == (
        EnvironmentVariable("FIRST", "1"),
        EnvironmentVariable("SECOND", "two"),
        EnvironmentVariable("THIRD", "3"),
    )


def test_literal_replaces_reference() -> None:
    definition = Definition(environments=(EnvironmentVariable("TOKEN", value_from=b'{"secretKeyRef":{}}'),))

    merged = effective(definition, Overrides(environments=(EnvironmentVariable("TOKEN", "none"),)))

    assert merged.environments == (EnvironmentVariable("TOKEN", "none"),)


def test_empty_environments_change_nothing() -> None:
    assert effective(DEFINED, Overrides(environments=())).environments == DEFINED.environments


def test_dependencies_are_replaced_or_cleared() -> None:
    assert effective(DEFINED, Overrides(depends_on=("fibonacci2",))).depends_on == ("fibonacci2",)
    assert effective(DEFINED, Overrides(depends_on=())).depends_on == ()


def test_scalars_are_replaced_even_by_zero() -> None:
    overridden = effective(
        DEFINED,
        Overrides(backoff_limit=0, ttl_seconds_after_finished=0, restart_policy=RestartPolicy.ON_FAILURE),
    )

    assert overridden.backoff_limit == 0
    assert overridden.ttl_seconds_after_finished == 0
    assert overridden.restart_policy is RestartPolicy.ON_FAILURE


NAMES = st.sampled_from(["a", "b", "c", "d"])
AMOUNTS = st.dictionaries(NAMES, st.sampled_from(["1", "2", "3"]))
RESOURCES = st.builds(Resources, requests=AMOUNTS, limits=AMOUNTS)
VARIABLES = st.lists(
    st.builds(EnvironmentVariable, name=NAMES, value=st.sampled_from(["1", "2"])), unique_by=lambda v: v.name
).map(tuple)
STRINGS = st.lists(NAMES).map(tuple)
OVERRIDES = st.builds(
    Overrides,
    args=st.none() | STRINGS,
    image=st.none() | st.just("") | NAMES,
    resources=st.none() | RESOURCES,
    environments=st.none() | VARIABLES,
    depends_on=st.none() | STRINGS,
    backoff_limit=st.none() | st.integers(0, 3),
    ttl_seconds_after_finished=st.none() | st.integers(0, 3),
    restart_policy=st.none() | st.sampled_from(RestartPolicy),
)
DEFINITIONS = st.builds(
    Definition, image=NAMES, resources=RESOURCES, environments=VARIABLES, command=STRINGS, depends_on=STRINGS
)


@pytest.mark.slow
@given(DEFINITIONS, OVERRIDES)
def test_other_fields_come_from_definition(definition: Definition, overrides: Overrides) -> None:
    merged = effective(definition, overrides)

    closed = set(Definition.__struct_fields__) - set(Overrides.__struct_fields__)
    assert {"command", "pod_template", "visibility", "number_parallel_job", "images_whitelist"} <= closed
    assert {field: getattr(merged, field) for field in closed} == {
        field: getattr(definition, field) for field in closed
    }


@pytest.mark.slow
@given(DEFINITIONS, OVERRIDES)
def test_merge_is_idempotent(definition: Definition, overrides: Overrides) -> None:
    once = effective(definition, overrides)

    assert effective(once, overrides) == once


@pytest.mark.slow
@given(DEFINITIONS, OVERRIDES)
def test_merge_survives_encoding(definition: Definition, overrides: Overrides) -> None:
    stored = msgspec.msgpack.decode(msgspec.msgpack.encode(overrides), type=Overrides)

    assert effective(definition, stored) == effective(definition, overrides)


@pytest.mark.slow
@given(DEFINITIONS, VARIABLES)
def test_variables_keep_their_order(definition: Definition, requested: tuple[EnvironmentVariable, ...]) -> None:
    names = [variable.name for variable in effective(definition, Overrides(environments=requested)).environments]

    defined = [variable.name for variable in definition.environments]
    assert names == defined + [variable.name for variable in requested if variable.name not in defined]
