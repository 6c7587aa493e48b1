"""`$(NAME)` in a container's command, arguments and variables, by the kubelet's rules. `$$` stands for `$`."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import Final

_REFERENCE: Final = re.compile(r"\$\$|\$\(([^)]*)\)")


def expand(text: str, variables: Mapping[str, str]) -> str:
    """Replace `$(NAME)` and `$$`. A reference to an unknown variable stays."""
    return _REFERENCE.sub(lambda at: "$" if at[1] is None else variables.get(at[1], at[0]), text)


def escape(text: str) -> str:
    """The text that expands to this one. A definition may expand its secrets, but a caller may not."""
    return text.replace("$", "$$")


def without_references(text: str, names: Collection[str]) -> str:
    """The text without its references to these names, and otherwise still to be expanded.

    A parameter without a value sets no variable, so its reference would reach the program as it was written.
    """
    return _REFERENCE.sub(lambda at: "" if at[1] in names else at[0], text)
