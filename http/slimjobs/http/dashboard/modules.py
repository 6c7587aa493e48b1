"""Joins ES modules into one script, so that a browser needs one request for all of them.

Each module becomes a function that returns its exports, and runs after the modules that it imports:

    import { h } from "../lib/dom.js";          $modules["parts/note.js"] = (() => {
    export const note = () => h("p");             const { h } = $modules["lib/dom.js"];
                                                  const note = () => h("p");
                                                  return { note };
                                                })();

That keeps the meaning only for these two forms, without cycles and without exported variables that change. Anything
else is refused, and a fast test joins the real modules.
"""

from __future__ import annotations

import posixpath
import re
from pathlib import Path
from typing import Final

# These begin with a line break instead of `^`, which makes the search several times faster.
_IMPORT: Final = re.compile(r'\nimport (\{(?:\s*\w+,)*\s*\w*\s*\}) from "(\.[\w./-]+)";')
_EXPORT: Final = re.compile(r"\nexport (?=(?:const|class|function|async function) (\w+))")
_OTHER_FORM: Final = re.compile(r"\n((?:import|export)\b.*)")


def join_modules(directory: Path, entry: str) -> bytes:
    """The module `entry` with all that it imports. Raises ValueError for modules that cannot be joined."""
    joined: dict[str, bytes] = {}

    def add(path: str, importers: tuple[str, ...]) -> None:
        if path in importers:
            raise ValueError(f"modules import each other: {' -> '.join((*importers, path))}")
        if path in joined:
            return

        def link(found: re.Match[str]) -> str:
            imported = posixpath.normpath(posixpath.join(posixpath.dirname(path), found[2]))
            add(imported, (*importers, path))
            return f'\nconst {found[1]} = $modules["{imported}"];'

        source = "\n" + (directory / path).read_text(encoding="utf-8")
        exports = ", ".join(_EXPORT.findall(source))
        body = _IMPORT.sub(link, _EXPORT.sub("\n", source))
        if (other := _OTHER_FORM.search(body)) is not None:
            raise ValueError(f"{path} has an import or export that cannot be joined: {other[1]}")
        joined[path] = f'$modules["{path}"] = (() => {{{body}\nreturn {{ {exports} }};\n}})();\n'.encode()

    add(entry, ())
    return b"\n".join([b"const $modules = {};\n", *joined.values()])
