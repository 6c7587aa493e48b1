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
    """Double each `$`, so that `expand` leaves the text as it is. A caller's text must not expand a secret."""
    return text.replace("$", "$$")


def without_references(text: str, names: Collection[str]) -> str:
    """Remove each `$(NAME)` whose name is in `names`. Other references and `$$` stay, to be expanded later.

    A parameter without a value sets no variable, so its reference would reach the program as it was written.
    """
    return _REFERENCE.sub(lambda at: "" if at[1] in names else at[0], text)
