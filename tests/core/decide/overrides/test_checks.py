"""What a trigger may override, rule by rule."""

from __future__ import annotations

from collections.abc import Mapping

import pytest
from hypothesis import given
from hypothesis import strategies as st

from slimjobs.core.configuration.quantities import parse_quantity
from slimjobs.core.configuration.readers import MAX_INTEGER
from slimjobs.core.decide.errors import FieldError
from slimjobs.core.decide.overrides.checks import NO_VIOLATIONS, Violations, check
from slimjobs.core.decide.overrides.violations import (
    image_not_allowed,
    no_image,
    number_out_of_range,
    reference_not_allowed,
    request_above_limit,
    resource_above_ceiling,
    unbounded_limit,
    unknown_resource,
)
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, Overrides, Resources, RestartPolicy
from slimjobs.projections.runs.effective import effective

IMAGE = "axaguildev/fibonacci-batch:latest"
WHITELIST = ("axaguildev/fibonacci-batch:*",)
FIBONACCI = Definition(
    image=IMAGE,
    images_whitelist=WHITELIST,
    resources=Resources({"cpu": "400m", "memory": "400Mi"}, {"cpu": "400m", "memory": "400Mi"}),
)


def invalid_overrides(definition: Definition, overrides: Overrides) -> tuple[FieldError, ...]:
    """The violations of these overrides. None of them may be of the forbidden kind."""
    found = check(definition, overrides, is_trusted=True)
    assert found.forbidden == ()
    return found.invalid


# Image --------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("image", [None, "", IMAGE, "axaguildev/fibonacci-batch:1.0.1"])
def test_own_or_whitelisted_image_is_allowed(image: str | None) -> None:
    assert invalid_overrides(FIBONACCI, Overrides(image=image)) == ()


def test_refused_image_lists_allowed_ones() -> None:
    (violation,) = invalid_overrides(FIBONACCI, Overrides(image="evil:1"))

    assert violation == image_not_allowed("/Image", "evil:1", (IMAGE, *WHITELIST))
    assert violation.detail == (
        "image 'evil:1' is not allowed; allowed: 'axaguildev/fibonacci-batch:latest', 'axaguildev/fibonacci-batch:*'"
    )


def test_empty_whitelist_allows_only_own_image() -> None:
    assert invalid_overrides(Definition(image="a:1"), Overrides(image="a:2")) == (
        image_not_allowed("/Image", "a:2", ("a:1",)),
    )


@pytest.mark.parametrize("image", [None, ""])
def test_missing_image_is_refused(image: str | None) -> None:
    (violation,) = check(Definition(), Overrides(image=image), image_required=True, is_trusted=True).invalid
    assert violation == no_image("/Image", ())
    assert "give it an Image or an ImagesWhitelist" in violation.detail

    (violation,) = check(Definition(), Overrides(image=image), image_required=False, is_trusted=True).invalid
    assert violation.detail.endswith("has no Command; add one")


def test_whitelist_without_image_needs_override() -> None:
    definition = Definition(images_whitelist=("a:*",))

    assert invalid_overrides(definition, Overrides(image="a:1")) == ()
    (violation,) = check(definition, Overrides(args=("1",)), image_required=True, is_trusted=True).invalid
    assert violation == no_image("/Image", ("a:*",))
    assert violation.detail.endswith("allowed: 'a:*'")


def test_command_needs_image_only_if_required() -> None:
    definition = Definition(command=("fibonacci",))

    assert check(definition, Overrides(), image_required=False, is_trusted=True) == NO_VIOLATIONS
    assert check(definition, Overrides(), image_required=True, is_trusted=True).invalid == (no_image("/Image", ()),)


def test_command_does_not_allow_other_images() -> None:
    assert invalid_overrides(Definition(command=("fibonacci",)), Overrides(image="a:1")) == (
        image_not_allowed("/Image", "a:1", ()),
    )


# Resources ----------------------------------------------------------------------------------------------------------

BOTH = Resources({"cpu": "400m", "memory": "400Mi"}, {"cpu": "1", "memory": "1Gi"})
REQUESTS_ONLY = Resources(requests={"cpu": "400m"})
LIMITS_ONLY = Resources(limits={"cpu": "1", "x/gpu": "2"})
CONTRADICTORY = Resources({"cpu": "1"}, {"cpu": "0"})


@pytest.mark.parametrize(
    ("defined", "requested"),
    [
        (BOTH, Resources()),
        (BOTH, Resources({"cpu": "400m", "memory": "400Mi"}, {"cpu": "1", "memory": "1Gi"})),
        (BOTH, Resources({"cpu": "200m"})),
        (BOTH, Resources({"cpu": "0"})),
        (BOTH, Resources({}, {"memory": "400Mi"})),
        (BOTH, Resources({"memory": "419430400"}, {"memory": "1073741824"})),
        (BOTH, Resources({}, {"memory": "1G"})),
        (BOTH, Resources({"cpu": "4e-1"}, {"cpu": "1e0"})),
        (REQUESTS_ONLY, Resources({}, {"cpu": "400m"})),
        (LIMITS_ONLY, Resources({"cpu": "1"})),
        (LIMITS_ONLY, Resources({}, {"x/gpu": "0"})),
    ],
)
def test_amounts_up_to_ceiling_are_accepted(defined: Resources, requested: Resources) -> None:
    assert invalid_overrides(Definition(image=IMAGE, resources=defined), Overrides(resources=requested)) == ()


@pytest.mark.parametrize(
    ("defined", "requested", "expected"),
    [
        # The definition's limit caps limits, and its request caps requests.
        (BOTH, Resources({}, {"memory": "2Gi"}), [resource_above_ceiling("/Resources/Limits/memory", "2Gi", "1Gi")]),
        (BOTH, Resources({"cpu": "401m"}), [resource_above_ceiling("/Resources/Requests/cpu", "401m", "400m")]),
        (BOTH, Resources({}, {"memory": "1100M"}),
         [resource_above_ceiling("/Resources/Limits/memory", "1100M", "1Gi")]),
        # If the definition has only one of the two, it caps both.
        (LIMITS_ONLY, Resources({"cpu": "1100m"}), [resource_above_ceiling("/Resources/Requests/cpu", "1100m", "1")]),
        (REQUESTS_ONLY, Resources({}, {"cpu": "1"}), [resource_above_ceiling("/Resources/Limits/cpu", "1", "400m")]),
        # A resource that the definition does not name cannot be set, not even to zero.
        (REQUESTS_ONLY, Resources({}, {"gpu": "1"}), [unknown_resource("/Resources/Limits/gpu", "gpu", ("cpu",))]),
        (Resources(), Resources({"cpu": "0"}), [unknown_resource("/Resources/Requests/cpu", "cpu", ())]),
        # After merging, the request is above its limit. The pointer names what the trigger can change.
        (BOTH, Resources({}, {"cpu": "200m"}), [request_above_limit("/Resources/Limits/cpu", "400m", "200m")]),
        (BOTH, Resources({"cpu": "3m"}, {"cpu": "2m"}), [request_above_limit("/Resources/Requests/cpu", "3m", "2m")]),
        # Reported once: lowered to the ceiling, the request is also below its limit.
        (BOTH, Resources({"cpu": "2"}), [resource_above_ceiling("/Resources/Requests/cpu", "2", "400m")]),
        # Kubernetes treats a limit of zero as no limit.
        (BOTH, Resources({}, {"memory": "0"}), [unbounded_limit("/Resources/Limits/memory", "1Gi")]),
        (BOTH, Resources({"cpu": "0"}, {"cpu": "0"}), [unbounded_limit("/Resources/Limits/cpu", "1")]),
        (REQUESTS_ONLY, Resources({}, {"cpu": "0"}), [unbounded_limit("/Resources/Limits/cpu", "400m")]),
        # If the definition contradicts itself, the trigger must still not touch the contradiction.
        (CONTRADICTORY, Resources({"cpu": "1m"}), [request_above_limit("/Resources/Requests/cpu", "1m", "0")]),
        # A slash in a name is escaped in the pointer.
        (LIMITS_ONLY, Resources({}, {"x/gpu": "3"}), [resource_above_ceiling("/Resources/Limits/x~1gpu", "3", "2")]),
    ],
)  # fmt: skip
def test_refused_resource_has_its_ceiling(defined: Resources, requested: Resources, expected: list[FieldError]) -> None:
    assert (
        list(invalid_overrides(Definition(image=IMAGE, resources=defined), Overrides(resources=requested))) == expected
    )


def test_detail_names_amount_and_ceiling() -> None:
    (violation,) = invalid_overrides(FIBONACCI, Overrides(resources=Resources({}, {"memory": "2Gi"})))

    assert violation.detail == "2Gi is above the job's ceiling of 400Mi"


# Environments -------------------------------------------------------------------------------------------------------

SECRET = b'{"secretKeyRef":{"key":"password","name":"database"}}'
OPTIONAL_SECRET = b'{"secretKeyRef":{"key":"password","name":"database","optional":true}}'
OTHER_KEY = b'{"secretKeyRef":{"key":"admin","name":"database"}}'
CONFIG_MAP = b'{"configMapKeyRef":{"key":"password","name":"database"}}'
FIELD = b'{"fieldRef":{"fieldPath":"metadata.name"}}'
RESOURCE_FIELD = b'{"resourceFieldRef":{"resource":"limits.cpu"}}'
WITH_SECRET = Definition(image=IMAGE, environments=(EnvironmentVariable("PASSWORD", value_from=SECRET),))


@pytest.mark.parametrize(
    "variable",
    [
        EnvironmentVariable("NEW", "value"),
        EnvironmentVariable("PASSWORD", "literal"),
        EnvironmentVariable("PASSWORD", value_from=SECRET),
        EnvironmentVariable("UNDER_ANOTHER_NAME", value_from=SECRET),
        EnvironmentVariable("PASSWORD", value_from=OPTIONAL_SECRET),
        EnvironmentVariable("POD", value_from=FIELD),
        EnvironmentVariable("CORES", value_from=RESOURCE_FIELD),
    ],
)
def test_literals_and_known_references_are_allowed(variable: EnvironmentVariable) -> None:
    assert check(WITH_SECRET, Overrides(environments=(variable,)), is_trusted=True) == NO_VIOLATIONS


@pytest.mark.parametrize("reference", [OTHER_KEY, CONFIG_MAP])
def test_new_reference_is_forbidden(reference: bytes) -> None:
    overrides = Overrides(environments=(EnvironmentVariable("A", "1"), EnvironmentVariable("B", value_from=reference)))

    found = check(WITH_SECRET, overrides, is_trusted=True)

    assert found.forbidden == (reference_not_allowed("/Environments/1/valueFrom", "B"),)
    assert found.invalid == ()
    assert "AllowReferenceOverrides" in found.forbidden[0].detail


def test_unknown_reference_kind_is_forbidden() -> None:
    reference = b'{"fileKeyRef":{"key":"password","path":"/etc/x"}}'

    found = check(
        WITH_SECRET, Overrides(environments=(EnvironmentVariable("A", value_from=reference),)), is_trusted=True
    )

    assert found.forbidden == (reference_not_allowed("/Environments/0/valueFrom", "A"),)


def test_definition_can_allow_new_references() -> None:
    definition = Definition(image=IMAGE, allow_reference_overrides=True)

    assert (
        check(definition, Overrides(environments=(EnvironmentVariable("A", value_from=SECRET),)), is_trusted=True)
        == NO_VIOLATIONS
    )


# Other fields -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("number", [0, 1, MAX_INTEGER])
def test_numbers_in_range_are_accepted(number: int) -> None:
    assert invalid_overrides(FIBONACCI, Overrides(backoff_limit=number, ttl_seconds_after_finished=number)) == ()


@pytest.mark.parametrize("number", [-1, MAX_INTEGER + 1])
def test_numbers_out_of_range_are_refused(number: int) -> None:
    assert invalid_overrides(FIBONACCI, Overrides(backoff_limit=number, ttl_seconds_after_finished=number)) == (
        number_out_of_range("/BackoffLimit", number, MAX_INTEGER),
        number_out_of_range("/TtlSecondsAfterFinished", number, MAX_INTEGER),
    )


def test_args_depends_on_and_restart_policy_are_free() -> None:
    overrides = Overrides(args=("42", "43"), depends_on=(), restart_policy=RestartPolicy.ON_FAILURE)

    assert check(FIBONACCI, overrides, is_trusted=True) is NO_VIOLATIONS


def test_all_violations_have_batch_pointers() -> None:
    overrides = Overrides(
        image="evil:1",
        resources=Resources({"gpu": "1"}, {"memory": "2Gi"}),
        environments=(EnvironmentVariable("A", value_from=SECRET),),
        backoff_limit=-1,
    )

    assert check(FIBONACCI, overrides, "/3", is_trusted=True) == Violations(
        invalid=(
            image_not_allowed("/3/Image", "evil:1", (IMAGE, *WHITELIST)),
            unknown_resource("/3/Resources/Requests/gpu", "gpu", ("cpu", "memory")),
            resource_above_ceiling("/3/Resources/Limits/memory", "2Gi", "400Mi"),
            number_out_of_range("/3/BackoffLimit", -1, MAX_INTEGER),
        ),
        forbidden=(reference_not_allowed("/3/Environments/0/valueFrom", "A"),),
    )


def test_detail_length_is_bounded() -> None:
    many = Definition(image=IMAGE, images_whitelist=tuple(f"image{number}:*" for number in range(100)))

    (violation,) = invalid_overrides(many, Overrides(image="x" * 1000))

    assert violation.detail.startswith(f"image '{'x' * 100}...' is not allowed")
    assert violation.detail.endswith("'image8:*' and 91 more")


# Properties ---------------------------------------------------------------------------------------------------------

KEYS = st.sampled_from(["cpu", "memory", "x/gpu"])
AMOUNTS = st.sampled_from(["0", "1n", "100m", "400m", "1", "1e0", "1024", "1Ki", "1k", "2Gi"])
RESOURCES = st.builds(Resources, requests=st.dictionaries(KEYS, AMOUNTS), limits=st.dictionaries(KEYS, AMOUNTS))


def within(amounts: Mapping[str, str], ceilings: Mapping[str, str]) -> bool:
    """Whether no amount is above the ceiling for its name, if there is one."""
    return all(parse_quantity(amount) <= parse_quantity(ceilings.get(name, amount)) for name, amount in amounts.items())


def assert_within_definition(defined: Resources, requested: Resources, merged: Resources) -> bool:
    """Nothing new, nothing above its ceiling, and no request that the trigger touched above its limit."""
    touched = {
        name: amount for name, amount in merged.requests.items() if name in {*requested.requests, *requested.limits}
    }
    return (
        {*merged.requests, *merged.limits} == {*defined.requests, *defined.limits}
        and within(merged.limits, {**defined.requests, **defined.limits})
        and within(merged.requests, {**defined.limits, **defined.requests})
        and within(touched, merged.limits)
    )


@given(RESOURCES, RESOURCES)
def test_accepted_overrides_stay_within_definition(defined: Resources, requested: Resources) -> None:
    definition, overrides = Definition(image=IMAGE, resources=defined), Overrides(resources=requested)

    passes = check(definition, overrides, is_trusted=True) is NO_VIOLATIONS

    assert not passes or assert_within_definition(defined, requested, effective(definition, overrides).resources)


@given(RESOURCES)
def test_definitions_own_resources_are_accepted(defined: Resources) -> None:
    passes = (
        check(Definition(image=IMAGE, resources=defined), Overrides(resources=defined), is_trusted=True)
        is NO_VIOLATIONS
    )

    assert passes or not within(defined.requests, defined.limits)
