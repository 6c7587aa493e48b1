"""Where the jobs configuration comes from: a variable, or a file that is checked for changes.

If a reload fails, the last valid configuration stays in force and `problems` says why.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

from slimjobs.core.configuration.job_warnings import configuration_warnings
from slimjobs.core.configuration.jobs import EMPTY, Configuration, ConfigurationResult, read_configuration
from slimjobs.core.configuration.settings import OrchestratorKind, Settings
from slimjobs.core.configuration.severity import InputWarning
from slimjobs.core.json.relaxed import MAX_CHARACTERS, ConfigurationProblem
from slimjobs.core.text_files import TextFileError, read_text_file

MAX_BYTES: Final = 4 * MAX_CHARACTERS  # a character takes up to four bytes in UTF-8


class ConfigurationSource:
    """The configuration in force, and the problems of the newest text or, if that is valid, its warnings.

    Call `reload` once before the start, and do not start if `configuration` is None then. A file is checked every
    second.
    """

    def __init__(self, text: str, file: Path | None = None, orchestrator: OrchestratorKind | None = None) -> None:
        self.configuration: Configuration | None = None
        self.problems: tuple[ConfigurationProblem, ...] = ()
        self.warnings: tuple[InputWarning, ...] = ()
        self.file = file
        self._text = text
        self._orchestrator = orchestrator
        self._last_content: bytes | str | ConfigurationProblem | None = None

    @classmethod
    def of(cls, settings: Settings) -> ConfigurationSource:
        """The source that the settings name; they never name two."""
        return cls(settings.jobs_configuration, settings.jobs_configuration_file, settings.orchestrator)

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

    def reload(self) -> bool:
        """Read the source again. True if its content differs from the last time, readable or not.

        Blocks on the disk: call it in a thread.
        """
        content = self._text if self.file is None else _content(self.file)
        if content == self._last_content:
            return False
        self._last_content = content
        result = (
            ConfigurationResult(None, (content,)) if isinstance(content, ConfigurationProblem) else self._read(content)
        )
        self.problems, self.warnings = result.problems, ()
        if result.configuration is not None:
            self.configuration = result.configuration
            self.warnings = tuple(configuration_warnings(result.configuration, self._orchestrator))
        return True

    def _read(self, content: bytes | str) -> ConfigurationResult:
        return ConfigurationResult(EMPTY) if self.is_absent else read_configuration(content)


def _content(file: Path) -> bytes | ConfigurationProblem:
    try:
        return read_text_file(file, MAX_BYTES)
    except TextFileError as error:
        return ConfigurationProblem("$", 0, 0, f"the file {file} cannot be read: {error}")
