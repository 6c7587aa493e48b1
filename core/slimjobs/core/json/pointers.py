"""Finds the values at JSON Pointers (RFC 6901) without building the rest of the document.

Parsing a megabyte of short values takes tens of megabytes. Here msgspec decodes each level into a struct that has only
the wanted members, as views of the text. It checks the syntax of the others and skips them.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from functools import lru_cache
from typing import Final

import msgspec

from slimjobs.core.json.nesting import decode_json

MAX_POINTER_CHARACTERS: Final = 256

_POINTER: Final = re.compile(r"(/([^~/]|~[01])*)+")
_UNSUPPORTED: Final = re.compile(r'["\\\0-\x1f\ud800-\udfff]')  # msgspec allows none in the name of a field
_INDEX: Final = re.compile("0|[1-9][0-9]{0,2}")  # each element up to the wanted one needs a field
_SURROGATE: Final = re.compile(rb"\\u[dD][89a-fA-F][0-9a-fA-F]{2}")
_ESCAPE: Final = re.compile(rb"\\\\|\\u[dD][89abAB]..\\u[dD][c-fC-F]..|(?P<lone>%b)" % _SURROGATE.pattern)
_EMPTY: Final = {ord("{"): msgspec.Raw(b"{}"), ord("["): msgspec.Raw(b"[]")}


def pointer_error(text: str) -> str | None:
    """Why `select` does not take this pointer; None if it does."""
    if not _POINTER.fullmatch(text):
        return "expected a JSON Pointer such as /repository/name; in a key, write ~1 for '/' and ~0 for '~'"
    if len(text) > MAX_POINTER_CHARACTERS or _UNSUPPORTED.search(text):
        return f"a pointer has at most {MAX_POINTER_CHARACTERS} characters, and no '\"', '\\' or control character"
    return None


def select(document: bytes | bytearray, pointers: Collection[str]) -> dict[str, msgspec.Raw]:
    """The JSON text at each pointer that has a value other than null. Objects and arrays are returned empty.

    Only the first 1000 elements of an array can be selected. Raises `ValueError` if the document is not JSON.
    """
    if _SURROGATE.search(document):
        document = _replace_lone_surrogates(document)
    try:
        return dict(_select(decode_json(document, msgspec.Raw), "", pointers))
    except msgspec.DecodeError as error:
        raise ValueError(str(error)) from None


def _replace_lone_surrogates(document: bytes | bytearray) -> bytearray:
    """Replace unpaired surrogate escapes with U+FFFD. A bytearray is changed in place.

    JSON allows them, and senders produce them by cutting a text, but msgspec refuses them.
    """
    repaired = document if isinstance(document, bytearray) else bytearray(document)
    for found in _ESCAPE.finditer(repaired):
        if found.lastgroup == "lone":
            repaired[found.start() : found.end()] = rb"\ufffd"
    return repaired


def _select(value: msgspec.Raw, at: str, pointers: Collection[str]) -> Iterator[tuple[str, msgspec.Raw]]:
    first = memoryview(value)[0]
    if at in pointers and first != ord("n"):
        yield at, _EMPTY.get(first, value)
    steps = sorted({each[len(at) + 1 :].partition("/")[0] for each in pointers if each.startswith(f"{at}/")})
    if not steps or first not in _EMPTY:
        return
    is_array = first == ord("[")
    if is_array:
        steps = [*map(str, range(1 + max(map(int, filter(_INDEX.fullmatch, steps)), default=0)))]
    members = msgspec.structs.astuple(msgspec.json.decode(value, type=_struct(tuple(steps), is_array)))
    for step, member in zip(steps, members, strict=True):
        if member is not None:
            yield from _select(member, f"{at}/{step}", pointers)


@lru_cache(maxsize=64)
def _struct(steps: tuple[str, ...], is_array: bool) -> type[msgspec.Struct]:
    keys = {f"field{number}": step.replace("~1", "/").replace("~0", "~") for number, step in enumerate(steps)}
    return msgspec.defstruct("Members", [(name, msgspec.Raw, None) for name in keys], rename=keys, array_like=is_array)
