"""Log messages of the programs go to the trace's lines, with the name of the node, and nowhere else.

They are not hashed, since some are logged at most once a minute of real time.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import contextmanager

import structlog

from tests.simulation.programs.process import current_host_name
from tests.simulation.programs.trace import ProgramTrace

_LOGGER = logging.getLogger("slimjobs")


class _TraceHandler(logging.Handler):
    def __init__(self, trace: ProgramTrace) -> None:
        super().__init__(logging.INFO)
        self._trace = trace

    def emit(self, record: logging.LogRecord) -> None:
        self._trace.mention(current_host_name(), "logs:", record.getMessage())


@contextmanager
def messages_into(trace: ProgramTrace) -> Iterator[None]:
    """Within this context, log messages go to the trace's lines."""

    def process(_: object, __: str, fields_of_event: structlog.typing.EventDict) -> structlog.typing.EventDict:
        fields = (f"{name}={fact}" for name, fact in fields_of_event.items() if name != "event")
        trace.mention(current_host_name(), "logs:", fields_of_event["event"], *fields)
        raise structlog.DropEvent

    configured, propagated, level = structlog.get_config(), _LOGGER.propagate, _LOGGER.level
    handler = _TraceHandler(trace)
    structlog.configure(processors=[process], cache_logger_on_first_use=False)
    _LOGGER.addHandler(handler)
    _LOGGER.propagate = False
    _LOGGER.setLevel(logging.INFO)
    try:
        yield
    finally:
        structlog.configure(**configured)
        _LOGGER.removeHandler(handler)
        _LOGGER.propagate = propagated
        _LOGGER.setLevel(level)
