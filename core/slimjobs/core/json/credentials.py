"""Keeps the URL and secret of a webhook, and the values of variables, out of the errors of a configuration.

A mistake can put them anywhere, even into a key.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

_PLAIN_KEY: Final = r"(?:[A-Za-z0-9_-]{1,24}|[a-z0-9._-]{1,40})"  # a known key or a name, but hardly a secret
_NAME: Final = r"[\w.-]*"  # not `NAME=value` or `NAME:value`
_CREDENTIAL: Final = r"""(https?://|whsec_)[^\s"']+"""


def may_hold_credentials(path: Sequence[str | int]) -> bool:
    """Whether an error at this path of the configuration must not quote the value that it found."""
    keys = _folded_keys(path)
    is_hook = keys[2:3] == ["hook"] and keys[3:4] != ["when"]
    return keys[:1] in (["webhooks"], ["webhook"]) or keys[2:3] == ["notify"] or is_hook or holds_variables(path)


def holds_variables(path: Sequence[str | int]) -> bool:
    """Whether this path leads into the variables or parameters of a configuration's job or schedule."""
    keys = _folded_keys(path)
    return keys[:1] in (["configurations"], ["schedules"]) and bool({"environments", "parameters", "env"} & {*keys[2:]})


def _folded_keys(path: Sequence[str | int]) -> list[str]:
    """Cut after the length of any known key, since thousands of errors may have one very long key in their paths."""
    return [str(step)[:40].casefold() for step in path]


def is_hidden_key(path: Sequence[str | int], key: str | int) -> bool:
    """Whether an error at this path must not quote this key."""
    return may_hold_credentials(path) and not re.fullmatch(_NAME if holds_variables(path) else _PLAIN_KEY, str(key))


def shown_path(path: Sequence[str | int]) -> list[str | int]:
    """The path as an error may show it."""
    steps = ("..." if is_hidden_key(path, step) else step for step in path)
    return [without_credentials(step) if isinstance(step, str) else step for step in steps]


def without_credentials(text: str) -> str:
    """Hide URLs and webhook secrets in any text: `https://host/path` becomes `https://...`."""
    return re.sub(_CREDENTIAL, r"\1...", text)
