"""The facts about a node's machine on which defaults of settings depend."""

from __future__ import annotations

import msgspec


class Environment(msgspec.Struct, frozen=True):
    """`namespace` is the service account's, None outside a pod.

    `default_directory_used`: `./data` has the files of a node or runner. It is checked only where that matters.
    """

    host_name: str
    in_pod: bool = False
    namespace: str | None = None
    on_terminal: bool = False
    default_directory_used: bool = False
    in_container: bool = False
