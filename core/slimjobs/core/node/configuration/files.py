"""Loads the jobs configuration at a path: a JSON file, a YAML file, or a folder of them."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Final

from slimjobs.core.configuration.advice.alert_advice import alert_advice
from slimjobs.core.configuration.advice.shell_advice import shell_advice
from slimjobs.core.configuration.document.jobs import ConfigurationResult, read_texts
from slimjobs.core.configuration.document.texts import (
    STEP_BYTES,
    ConfigurationText,
    ReserveMemory,
    is_read_in_folder,
    is_yaml_name,
    reserve_nothing,
)
from slimjobs.core.json.relaxed import MAX_CHARACTERS
from slimjobs.core.text_files import TextFileError, read_regular_text_file, read_text_argument, read_text_file
from slimjobs.core.visible_text import visible

MAX_BYTES: Final = 4 * MAX_CHARACTERS  # a character takes up to four bytes in UTF-8
_MAX_SEARCHED_ENTRIES: Final = 1000  # of each folder, for advice
_MAX_SEARCHED_FOLDERS: Final = 50


class ConfigurationTooLarge(Exception):
    """The node lacks the memory to go on reading. The message names the file."""

    def __init__(self, name: str) -> None:
        super().__init__(
            f"this node lacks the memory to load {name or 'the configuration'}; remove what does not belong to the "
            "configuration, or give the nodes more memory (the container's limit, or SlimFaas__MaxMemoryBytes)"
        )


class ConfigurationUnreadable(Exception):
    """A file or folder cannot be read, is too large, or has no files. The message names it."""


def load_path(path: Path) -> ConfigurationResult:
    """The configuration in a file or folder, or all its problems."""
    try:
        return read_texts(texts_at(path))
    except ConfigurationUnreadable as error:
        return ConfigurationResult.failure(str(error))


def texts_at(path: Path, reserve: ReserveMemory = reserve_nothing) -> list[ConfigurationText]:
    """The content of a file, or of a folder's files in the order of their names. Raises `ConfigurationUnreadable`."""
    if os.path.isdir(path):
        return _folder_texts(path, reserve)
    _reserve_to_read([path], reserve)
    text = _file_text(path, read_text_file)
    return [text if text.may_be_yaml and not text.looks_like_json else text._replace(name="")]


def argument_texts(path: Path) -> list[ConfigurationText]:
    """As `texts_at`, but `-` is stdin. A pipe has no name, so its content tells whether it is YAML."""
    if path != Path("-") and (os.path.isfile(path) or os.path.isdir(path)):
        return texts_at(path)
    text = _file_text(path, read_text_argument)
    return [ConfigurationText(text.content, may_be_yaml=text.may_be_yaml or text.looks_like_yaml)]


def advice_about(path: Path | None, result: ConfigurationResult) -> list[str]:
    """The advice on how the configuration from this path is written, on its jobs, and on files that it leaves out."""
    advice = list(map(str, result.advice))
    if result.configuration is not None:
        advice += (*alert_advice(result.configuration), *shell_advice(result.configuration))
    if path is not None and (file := next(_files_in_subfolders(path), None)):
        rule = f"subfolders are not read; move configuration files into {display_name(path)}"
        advice.append(visible(f"{display_name(file)} is ignored, because {rule}"))
    return advice


def _files_in_subfolders(root: Path) -> Iterator[Path]:
    """The files in subfolders that are named like configuration files, except those that a link in `root` loads."""
    folders, loaded = [root], set()
    for folder in folders:
        with suppress(OSError, ValueError), os.scandir(folder) as entries:
            for entry in sorted(islice(entries, _MAX_SEARCHED_ENTRIES), key=lambda each: each.name):
                if entry.is_dir():
                    if not entry.name.startswith(".") and len(folders) < _MAX_SEARCHED_FOLDERS:
                        folders.append(Path(entry))
                elif is_read_in_folder(entry.name):
                    if folder is root:
                        loaded.add(os.path.realpath(entry))
                    elif os.path.realpath(entry) not in loaded:
                        yield Path(entry)


def display_name(path: Path) -> str:
    """How messages name a path."""
    return "stdin" if path == Path("-") else str(path).encode(errors="backslashreplace").decode()


def _reserve_to_read(files: list[Path], reserve: ReserveMemory) -> None:
    """Reserve memory to read these files, and to convert the largest from UTF-16. A refusal names the largest."""
    sizes = {}
    for file in files:
        with suppress(OSError, ValueError):  # reading it gives the reason
            sizes[file] = min(file.stat().st_size, MAX_BYTES)
    if (total := sum(sizes.values())) > STEP_BYTES:
        largest = max(sizes, key=sizes.__getitem__)
        reserve(display_name(largest), total + 2 * sizes[largest])


def _file_text(file: Path, read: Callable[[Path, int], bytes]) -> ConfigurationText:
    name = display_name(file)
    try:
        return ConfigurationText(read(file, MAX_BYTES), name, is_yaml_name(name))
    except TextFileError as error:
        raise ConfigurationUnreadable(f"the file {name} cannot be read: {error}") from None


def _folder_texts(folder: Path, reserve: ReserveMemory) -> list[ConfigurationText]:
    texts, size, name = [], 0, display_name(folder)
    try:
        with os.scandir(folder) as entries:
            # A broken link stays in the list, and is an error. Skipping it would remove its jobs.
            files = sorted(entry.name for entry in entries if is_read_in_folder(entry.name) and not entry.is_dir())
    except OSError as error:
        raise ConfigurationUnreadable(f"the folder {name} cannot be read: {error.strerror}") from None
    _reserve_to_read([folder / file for file in files], reserve)
    for file in files:
        texts.append(_file_text(folder / file, read_regular_text_file))
        size += len(texts[-1].content)
        if size > MAX_BYTES:
            raise ConfigurationUnreadable(f"the files in {name} are larger than the limit of {MAX_BYTES} bytes")
    if not texts:
        rule = "hidden files and subfolders are not read"
        raise ConfigurationUnreadable(f"the folder {name} has no .json, .yaml or .yml file; {rule}")
    return texts
