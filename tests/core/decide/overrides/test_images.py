"""The whitelist of images: `*` matches any characters, the whole image must match, and case counts."""

from __future__ import annotations

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from slimjobs.core.decide.overrides.images import image_allowed, segments_match, split_pattern
from slimjobs.eventlog.events.definitions import Definition


@pytest.mark.parametrize(
    ("pattern", "image", "matches"),
    [
        ("batch:1", "batch:1", True),
        ("batch:1", "batch:10", False),
        ("batch:1", "my-batch:1", False),
        ("batch:*", "batch:1.0.1", True),
        ("batch:*", "batch:", True),
        ("batch:*", "batch", False),
        ("batch:*", "Batch:1", False),
        ("*", "registry:5000/team/batch@sha256:0123", True),
        ("*/batch:*", "registry:5000/team/batch:1", True),
        ("*/batch:*", "batch:1", False),
        ("team/*/batch:*-slim", "team/a/b/batch:3-slim", True),
        ("team/*/batch:*-slim", "team/a/batch:3-slim-2", False),
        ("team/*", "evil/team/batch", False),
        ("a*a", "a", False),
        ("a*a", "aa", True),
        ("a**b", "ab", True),
        # Only the star has a special meaning.
        ("batch:?", "batch:1", False),
        ("batch:[12]", "batch:1", False),
        ("batch.1", "batch:1", False),
        ("", "batch:1", False),
    ],
)
def test_pattern_matches_whole_image(pattern: str, image: str, matches: bool) -> None:
    assert image_allowed(Definition(images_whitelist=(pattern,)), image) is matches


def test_no_whitelist_allows_only_own_image() -> None:
    definition = Definition(image="batch:1")

    assert image_allowed(definition, "batch:1")
    assert not image_allowed(definition, "batch:2")


def test_star_in_own_image_is_literal() -> None:
    assert not image_allowed(Definition(image="batch:*"), "batch:1")


def test_own_image_or_any_entry_is_allowed() -> None:
    definition = Definition(image="batch:1", images_whitelist=("other:1", "slim:*"))

    assert all(image_allowed(definition, image) for image in ("batch:1", "other:1", "slim:3"))


def brute_force(pattern: str, text: str) -> bool:
    """The definition of a match: a star is nothing, or one character and a star."""
    if not pattern:
        return not text
    if pattern[0] == "*":
        return brute_force(pattern[1:], text) or (bool(text) and brute_force(pattern, text[1:]))
    return text[:1] == pattern[0] and brute_force(pattern[1:], text[1:])


@given(st.text("ab*", max_size=8), st.text("ab", max_size=10))
@example("*a*b*a", "aba")
@example("ab*ba", "aba")
def test_matcher_agrees_with_brute_force(pattern: str, text: str) -> None:
    assert segments_match(split_pattern(pattern), text) == brute_force(pattern, text)


def test_matcher_never_backtracks() -> None:
    # A backtracking matcher would need longer than the age of the universe.
    assert not segments_match(split_pattern("*a" * 500 + "*b"), "a" * 1000)
