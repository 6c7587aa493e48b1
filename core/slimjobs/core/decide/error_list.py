"""Collects the errors of a request, up to `MAX_ERROR_BYTES`."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from slimjobs.core.decide.errors import FieldError
from slimjobs.core.json.sizes import MAX_ERROR_BYTES, error_bytes

_BATCH_INDEX: Final = re.compile(r"(?:/Items)?/([0-9]{1,9})(?:/|$)")


class ErrorList:
    """The first errors of a request. `is_cut` says that there were more."""

    def __init__(self, errors: Iterable[FieldError] = ()) -> None:
        self.is_cut = False
        self._errors: list[FieldError] = []
        self._size = 0
        self.extend(errors)

    def __bool__(self) -> bool:
        return bool(self._errors)

    def extend(self, errors: Iterable[FieldError]) -> None:
        """Add as many of these as fit."""
        for each in errors:
            if self._size >= MAX_ERROR_BYTES:
                self.is_cut = True
                return
            self._errors.append(each)
            self._size += error_bytes(each.pointer, each.detail)

    def listed(self) -> tuple[FieldError, ...]:
        """The errors by their position in a batch. If some are left out, a last one says so."""
        rest = [FieldError("", "further problems are not listed")] if self.is_cut else []
        return *sorted(self._errors, key=_batch_index), *rest


def _batch_index(error: FieldError) -> int:
    """The position in a batch; -1 for an error of the whole body."""
    match = _BATCH_INDEX.match(error.pointer)
    return int(match[1]) if match is not None else -1
