"""The template of `SlimFaas__LogsUrl`, which leads from a run to its lines in a team's own log store."""

from __future__ import annotations

import re
from typing import Final, NamedTuple
from urllib.parse import quote

from slimjobs.eventlog.events.runs import RunId, job_object_name, run_id_text
from slimjobs.eventlog.utc import utc_seconds

PLACEHOLDERS: Final = ("job", "run", "object", "from", "to", "from_ms", "to_ms")

MARGIN_MS: Final = 60_000
"""Widens the time range at both ends, since the log store takes its times from other clocks."""

# Other braces are left alone: the queries of log stores are full of them.
_PLACEHOLDER: Final = r"(?i)%7B([a-z]\w*)%7D"

_RESERVED: Final = ":/?#[]@!$&'(),;*+=%"


class LogsUrl(NamedTuple):
    """A valid template."""

    template: str
    """Percent-encoded, also the braces of its placeholders. A URL from a browser may be so already."""

    @classmethod
    def parse(cls, text: str) -> LogsUrl:
        """Raises ValueError for an unknown placeholder, a user or password, or a scheme other than HTTP's."""
        template = quote(text, safe=_RESERVED)
        is_web_address = re.fullmatch(r"https?://[\w.:\[\]-]+([/?#].*)?", template)
        if not is_web_address or not set(re.findall(_PLACEHOLDER, template)) <= set(PLACEHOLDERS):
            raise ValueError
        return cls(template)

    def for_run(self, job: str, run: RunId, started_at: int, ended_at: int) -> str:
        """The link for a run that wrote its output between these times (Unix ms)."""
        first, last = started_at - MARGIN_MS, ended_at + MARGIN_MS
        values = {
            "job": job,
            "run": run_id_text(run),
            "object": job_object_name(job, run),
            "from": utc_seconds(first),
            "to": utc_seconds(last),
            "from_ms": str(first),
            "to_ms": str(last),
        }
        return re.sub(_PLACEHOLDER, lambda match: quote(values[match[1]], safe=":"), self.template)
