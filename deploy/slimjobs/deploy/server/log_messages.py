"""Log messages of a running node on stderr: as text for people, or as JSON for machines (`LogFormat`)."""

from __future__ import annotations

import logging
import sys
import traceback
from typing import Final, TextIO

import structlog
from structlog.typing import EventDict, ExcInfo, Processor, WrappedLogger

from slimjobs.core.configuration.settings.settings import LogFormat, LogLevel
from slimjobs.deploy.streams import print_stderr, printable

_LEVELS: Final = {
    LogLevel.DEBUG: logging.DEBUG,
    LogLevel.INFO: logging.INFO,
    LogLevel.WARNING: logging.WARNING,
    LogLevel.ERROR: logging.ERROR,
}


class _StderrLogger:
    """Writes messages of every level to stderr. Logging must never disturb other work, so this cannot fail."""

    def msg(self, message: str) -> None:
        print_stderr(message)

    debug = info = warning = error = critical = msg


class _StructlogHandler(logging.Handler):
    """Forwards records of the standard library's `logging`, which the event log uses, to structlog."""

    def emit(self, record: logging.LogRecord) -> None:
        logger = structlog.get_logger(record.name)
        logger.log(record.levelno, record.getMessage(), **({"exc_info": record.exc_info} if record.exc_info else {}))


# Only for text: JSON escapes control characters itself.
def _escape_values(_: WrappedLogger, __: str, fields: EventDict) -> EventDict:
    return {name: printable(value) if isinstance(value, str) else value for name, value in fields.items()}


def _write_traceback(stream: TextIO, error: ExcInfo) -> None:
    lines = "".join(traceback.format_exception(*error)).splitlines()
    stream.write("\n" + "\n".join(map(printable, lines)))


def configure_logging(level: LogLevel, log_format: LogFormat) -> None:
    """Write messages of this level and above to stderr in this format. Call it once, before anything is logged."""
    renderers: list[Processor]
    if log_format is LogFormat.CONSOLE:
        colors = sys.stderr.isatty()
        # structlog's default formatter would import rich, which a node does not need otherwise.
        renderer = structlog.dev.ConsoleRenderer(colors=colors, exception_formatter=_write_traceback)
        renderers = [_escape_values, renderer]
    else:
        renderers = [structlog.processors.format_exc_info, structlog.processors.JSONRenderer()]
    structlog.configure(
        processors=[
            structlog.processors.add_log_level,
            structlog.processors.TimeStamper(fmt="iso", utc=True),
            *renderers,
        ],
        wrapper_class=structlog.make_filtering_bound_logger(_LEVELS[level]),
        logger_factory=lambda *_: _StderrLogger(),
        cache_logger_on_first_use=True,
    )
    logging.getLogger().handlers = [_StructlogHandler()]  # libraries log from WARNING on
    logger = logging.getLogger("slimjobs")
    logger.handlers, logger.propagate = [_StructlogHandler()], False
    logger.setLevel(_LEVELS[level])
