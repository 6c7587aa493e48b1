"""Reads the digest of an image from the names that kubelets and container engines report."""

from __future__ import annotations

import re
import sys
from typing import Final

_DIGEST: Final = re.compile(r"(?:\A|@|://)(sha256:[0-9a-f]{64}|sha384:[0-9a-f]{96}|sha512:[0-9a-f]{128})\Z")
_BARE_ID: Final = re.compile(r"[0-9a-f]{64}")


def digest_in(name: str) -> str:
    """The `sha256:...` in `REPOSITORY@DIGEST` or in an image's id, after any `RUNTIME://`. Empty if there is none."""
    found = _DIGEST.search(f"sha256:{name}" if _BARE_ID.fullmatch(name) else name)
    return sys.intern(found[1]) if found else ""  # many runs have the same
