"""Keeps the names of Secrets and ConfigMaps in an orchestrator's messages from all but administrators.

The kubelet and the API server name the kind beside the object (`secret "db" not found`), or in the path of a field. An
admission policy may quote any part of the pod. Such a message is withheld whole, since names have no fixed place in it.
So are the problems of a refused CronJob, which stay in the events of skipped instants after its job has become public.
"""

from __future__ import annotations

import re
from typing import Final

from slimjobs.eventlog.events.roles import Rights

WITHHELD: Final = "the cause is shown to administrators only"

_INTERNAL_ONLY: Final = re.compile(r"secret|config ?map|admission ?(webhook|policy)|The CronJob '", re.IGNORECASE)


def redacted(message: str, viewer: Rights) -> str:
    """The message as this caller may see it."""
    return message if viewer.is_admin or _INTERNAL_ONLY.search(message) is None else WITHHELD
