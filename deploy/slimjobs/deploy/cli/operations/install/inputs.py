"""Reads the configuration and the alert URL. Each is read once, so what was checked is what gets installed."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.configuration.document.texts import ConfigurationText, is_read_in_folder, is_yaml_name
from slimjobs.core.configuration.fields.webhooks import parse_url
from slimjobs.core.node.configuration.files import MAX_BYTES, display_name
from slimjobs.core.node.notifications.endpoints import MAX_FILE_BYTES
from slimjobs.core.text_files import TextFileError, read_regular_text_file, read_text_argument
from slimjobs.deploy.cli.arguments.configuration import parse_argument
from slimjobs.deploy.cli.operations.install.root_files import pinned
from slimjobs.deploy.exits import CommandError, ExitCode

STDIN: Final = Path("-")


def read_file(path: Path, distrusted: int | None, limit: int = MAX_BYTES) -> bytes:
    """Read a regular file or stdin, through no link of the user `distrusted`. Raises `CommandError`."""
    try:
        if path in (STDIN, Path("/dev/stdin")):
            return read_text_argument(STDIN, limit)
        with pinned(path, distrusted) as file:
            return read_regular_text_file(file, limit)
    except (OSError, TextFileError) as error:
        raise _unreadable(path, error) from None


def read_configuration_files(path: Path, distrusted: int | None) -> dict[str, bytes]:
    """The files of a configuration, by the names that they get in a folder. Raises `CommandError`."""
    if path == STDIN or not os.path.isdir(path):
        content = read_file(path, distrusted)
        is_yaml = is_yaml_name(path.name) or ConfigurationText(content).looks_like_yaml
        return {path.name if is_read_in_folder(path.name) else "jobs.yaml" if is_yaml else "jobs.json": content}
    try:
        with pinned(path, distrusted) as folder, os.scandir(folder) as entries:
            names = sorted(entry.name for entry in entries if is_read_in_folder(entry.name) and not entry.is_dir())
    except OSError as error:
        raise _unreadable(path, error) from None
    if not names:
        raise CommandError(ExitCode.USAGE, f"the folder {display_name(path)} has no .json, .yaml or .yml file")
    return {name: read_file(path / name, distrusted) for name in names}


def parse_configuration(path: Path, files: Mapping[str, bytes]) -> Configuration:
    """Parse the files that were read from `path`. Prints advice, and raises `CommandError` with all problems."""
    is_folder = os.path.isdir(path)
    texts = [
        ConfigurationText(content, display_name(path / name if is_folder else path), is_yaml_name(name))
        for name, content in files.items()
    ]
    return parse_argument(path, texts)


def read_alert_url(path: Path, distrusted: int | None) -> str:
    """Read the URL from its file. Raises `CommandError`, whose message does not quote the URL."""
    if ":/" in str(path) and not os.path.lexists(path):
        raise CommandError(ExitCode.USAGE, "--alert-url-file takes the name of a file that has the URL, not the URL")
    url = read_file(path, distrusted, MAX_FILE_BYTES).decode(errors="replace").strip()
    try:
        parse_url(url)
    except ValueError as error:
        raise CommandError(ExitCode.USAGE, f"the alert URL in {display_name(path)} is invalid: {error}") from None
    return url


def _unreadable(path: Path, error: Exception) -> CommandError:
    reason = error.strerror if isinstance(error, OSError) else error
    return CommandError(ExitCode.USAGE, f"{display_name(path)} cannot be read: {reason}")
