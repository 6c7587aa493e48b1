"""Which images a definition allows: its own, and those that match its whitelist."""

from __future__ import annotations

from functools import lru_cache

from slimjobs.eventlog.events.definitions import Definition


def image_allowed(definition: Definition, image: str) -> bool:
    """Whether a run may use this image. With an empty whitelist, only the definition's own is allowed."""
    return image == definition.image or any(
        segments_match(segments, image) for segments in _compiled(definition.images_whitelist)
    )


def allowed_images(definition: Definition) -> tuple[str, ...]:
    """The allowed images for a message: the definition's own, if it has one, and the patterns."""
    return (definition.image, *definition.images_whitelist) if definition.image else definition.images_whitelist


@lru_cache(maxsize=1024)
def _compiled(whitelist: tuple[str, ...]) -> tuple[tuple[str, ...], ...]:
    return tuple(split_pattern(pattern) for pattern in whitelist)


def split_pattern(pattern: str) -> tuple[str, ...]:
    """The literal segments between the stars of a pattern. Several stars in a row mean the same as one."""
    first, *rest = pattern.split("*")
    return (first, *filter(None, rest[:-1]), *rest[-1:])


# Not a regular expression: patterns such as `*a*a*a*a*b` would make it backtrack on untrusted input. One pass
# from left to right is enough: the leftmost match of each segment is always safe, since the next star takes whatever
# follows.
def segments_match(segments: tuple[str, ...], text: str) -> bool:
    """Whether the whole text consists of the segments, in order, with anything or nothing between them."""
    first, last = segments[0], segments[-1]
    if len(segments) == 1:
        return text == first
    end = len(text) - len(last)
    if end < len(first) or not text.startswith(first) or not text.endswith(last):
        return False
    at = len(first)
    for segment in segments[1:-1]:
        found = text.find(segment, at, end)
        if found < 0:
            return False
        at = found + len(segment)
    return True
