"""Where the jobs configuration comes from: a variable, or a file or folder that is checked for changes.

If a reload fails, the last valid configuration stays in force and `problems` says why.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from hashlib import blake2b
from itertools import islice
from pathlib import Path
from typing import Final

import msgspec

from slimjobs.core.configuration.advice.job_warnings import configuration_warnings
from slimjobs.core.configuration.document.jobs import EMPTY, Configuration, ConfigurationResult, read_texts
from slimjobs.core.configuration.document.proposal_cost import proposal_cost, sharing_unchanged
from slimjobs.core.configuration.document.texts import ConfigurationText, ReserveMemory, is_yaml_name, reserve_nothing
from slimjobs.core.configuration.settings.settings import OrchestratorKind, Settings
from slimjobs.core.configuration.severity import InputWarning
from slimjobs.core.json.relaxed import ConfigurationProblem
from slimjobs.core.node.configuration.files import (
    ConfigurationTooLarge,
    ConfigurationUnreadable,
    advice_about,
    texts_at,
)
lazy from slimjobs.core.node.configuration.folder_watch import FolderWatch

POLL_SECONDS: Final = 1.0

MAX_WARNINGS: Final = 1000
"""No memory is reserved for warnings, and together they can be 50 times as long as the configuration."""


class ConfigurationSource:
    """The configuration in force, and the problems of the newest text or, if that is valid, its warnings.

    Call `load`, and do not start if `configuration` is None then. Afterwards, call `reload` every `POLL_SECONDS`.
    """

    def __init__(
        self,
        text: str,
        file: Path | None = None,
        orchestrator: OrchestratorKind | None = None,
        *,
        refuses_container_jobs: bool = False,
    ) -> None:
        self.configuration: Configuration | None = None
        self.problems: tuple[ConfigurationProblem, ...] = ()
        self.warnings: tuple[InputWarning, ...] = ()
        self.advice: list[str] = []
        self.lacks_memory = False
        """Whether the problem is a lack of memory, which may pass. See `retry`."""
        self.file = file
        self._text = text
        self._orchestrator = orchestrator
        self._refuses_container_jobs = refuses_container_jobs
        self._enforces_resources: Callable[[], bool] = lambda: False
        self._loaded_digest = self._last_digest = b""
        self._last_valid: ConfigurationResult | None = None
        self._watch = FolderWatch(file)

    @classmethod
    def of(cls, settings: Settings) -> ConfigurationSource:
        """The source that the settings name; they never name two."""
        return cls(
            settings.jobs_configuration,
            settings.jobs_configuration_file,
            settings.orchestrator,
            refuses_container_jobs=settings.refuses_container_jobs,
        )

    @property
    def is_absent(self) -> bool:
        """Whether no configuration was given; an empty one is written as `{}`."""
        return self.file is None and not self._text.strip()

    @property
    def name(self) -> str:
        """The file or setting that the configuration comes from; empty if none was given."""
        if self.file is not None:
            return str(self.file)
        return "" if self.is_absent else "SlimFaas__JobsConfiguration"

    def load(self, reserve: ReserveMemory = reserve_nothing) -> None:
        """Read the source for the first time. For a folder, this waits until two reads are equal."""
        while not self.reload(reserve):
            time.sleep(POLL_SECONDS)

    def reload(self, reserve: ReserveMemory = reserve_nothing) -> bool:
        """Read the source again. True if new content was loaded, valid or not.

        Blocks on the disk: call it in a thread. `reserve` may raise `ConfigurationTooLarge`.
        """
        if not self._watch.needs_read():
            return False
        texts: list[ConfigurationText] = []
        error, lacks_memory = "", False
        try:
            texts = [ConfigurationText(self._text)] if self.file is None else texts_at(self.file, reserve)
        except (ConfigurationUnreadable, ConfigurationTooLarge) as unreadable:
            error, lacks_memory = str(unreadable), isinstance(unreadable, ConfigurationTooLarge)
        digest = _digest(texts, error)
        is_repeated, self._last_digest = digest == self._last_digest, digest
        self._watch.note_read(len(texts), is_repeated=is_repeated)
        if digest == self._loaded_digest or (not is_repeated and self._needs_two_reads()):
            return False
        self._loaded_digest = digest
        try:
            result = ConfigurationResult.failure(error) if error else self._read(texts, reserve)
        except ConfigurationTooLarge as too_large:
            result, lacks_memory = ConfigurationResult.failure(str(too_large)), True
        self.problems, self.warnings, self.lacks_memory = result.problems, (), lacks_memory
        self.advice = [] if result.problems else advice_about(self.file, result)
        if result.configuration is not None:
            self.configuration = result.configuration
            self._last_valid = result
            self._find_warnings(result.configuration)
        return True

    def use_runner(self, enforces_resources: Callable[[], bool]) -> None:
        """Make the warnings fit the runner, which is opened after the first `load`."""
        self._enforces_resources = enforces_resources
        if self.configuration is not None and enforces_resources():
            self._find_warnings(self.configuration)

    def _find_warnings(self, configuration: Configuration) -> None:
        warnings = configuration_warnings(
            configuration,
            self._orchestrator,
            enforces_resources=self._enforces_resources(),
            refuses_container_jobs=self._refuses_container_jobs,
        )
        self.warnings = tuple(islice(warnings, MAX_WARNINGS))
        if next(warnings, None) is not None:
            self.warnings += (InputWarning("there are further warnings; 'slimjobs check' lists all"),)

    def retry(self) -> None:
        """Make the next `reload` load the content even if it has not changed."""
        self._loaded_digest = b""
        self._watch = FolderWatch(self.file)

    def _read(self, texts: list[ConfigurationText], reserve: ReserveMemory) -> ConfigurationResult:
        if self.is_absent:
            return ConfigurationResult(EMPTY)
        result = read_texts(texts, lambda name, size: reserve(name or self.name, size), self._last_valid)
        if result.configuration is None:
            return result
        previous, largest = self.configuration or EMPTY, max(texts, key=lambda text: len(text.content))
        configuration = sharing_unchanged(result.configuration, previous)
        result = msgspec.structs.replace(result, configuration=configuration)  # frees the copies before measuring
        reserve(largest.name or self.name, proposal_cost(configuration, previous))
        return result

    # Half a JSON file is invalid. Half a folder, or half a YAML file that is being saved, can be valid and lack jobs.
    def _needs_two_reads(self) -> bool:
        if self.file is None:
            return False
        return os.path.isdir(self.file) or (is_yaml_name(self.file.name) and self.configuration is not None)


def _digest(texts: list[ConfigurationText], error: str) -> bytes:
    digest = blake2b(error.encode())
    for text in texts:
        digest.update(text.digest())
    return digest.digest()
