"""A jobs configuration that a command is given: a file, a folder, or `-` for stdin."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from slimjobs.core.configuration.document.jobs import Configuration, read_texts
from slimjobs.core.configuration.document.texts import ConfigurationText
from slimjobs.core.json.relaxed import RelaxedDocument
from slimjobs.core.json.tree import JsonMembers
from slimjobs.core.node.configuration.files import ConfigurationUnreadable, advice_about, argument_texts
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr

_YAML_MANIFEST: Final = re.compile(r"""(?m)^(?:([ \t]*)|(?:\{\s*)?["']?)(?:apiVersion|kind)["']?\s*:""")


def load_argument(path: Path) -> Configuration:
    """Read and parse a configuration. Raises `CommandError` with all problems, each after the name of its file."""
    return parse_argument(path, read_argument(path))


def read_argument(path: Path) -> Sequence[ConfigurationText]:
    """Raises `CommandError`."""
    try:
        return argument_texts(path)
    except ConfigurationUnreadable as error:
        raise CommandError(ExitCode.USAGE, str(error)) from None


def parse_argument(path: Path, texts: Sequence[ConfigurationText]) -> Configuration:
    """Raises `CommandError`."""
    result = read_texts(texts)
    print_advice(advice_about(path, result))
    if result.configuration is None:
        raise CommandError(ExitCode.USAGE, *(str(each) if each.file else f"{path}: {each}" for each in result.problems))
    return result.configuration


def print_advice(advice: Sequence[str]) -> None:
    for text in advice:
        print_stderr(f"slimjobs: advice: {text}")


def is_manifest(source: ConfigurationText) -> bool:
    text = source.decoded()
    if isinstance(root := RelaxedDocument(text).root.value, JsonMembers):
        return "kind" in dict(root)
    # In a configuration, a script or a pod template may have these keys too, but only indented.
    return any(not (indent and source.looks_like_yaml) for indent in _YAML_MANIFEST.findall(text))
