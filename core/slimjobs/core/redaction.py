"""Hides an orchestrator's messages that name a Secret or ConfigMap from every caller but administrators.

`wait_detail` does the same for a reason to wait, which can also have an operator's note or the counts of a pool.

The kubelet and the API server name the kind beside the object (`secret "db" not found`), or in the path of a field. An
admission policy may quote any part of the pod. Such a message is withheld whole, since names have no fixed place in it.
So are the problems of a refused CronJob, which stay in the events of skipped instants after its job has become public.

Kubernetes gives these messages only as text, and the log stores them so. The pattern therefore looks for the kind where
Kubernetes writes it, and not within the name of a job, program, image or variable, such as `rotate-secrets`.
"""

from __future__ import annotations

import re
from typing import Final

from slimjobs.eventlog.events.roles import Rights
from slimjobs.projections.queues.restrictions import without_note
from slimjobs.projections.runs.why import without_pool_counts
from slimjobs.projections.views import WhyKind

WITHHELD: Final = "the cause is shown to administrators only"

NEVER_STARTED: Final = "; it never started: "
"""Joins a timeout and its cause. Scripts read the timeout, so the cause is withheld separately."""

_KIND: Final = r"(?:[Ss]ecret|[Cc]onfig[ ]?[Mm]ap|secretproviderclass)s?"

_CONFIDENTIAL: Final = re.compile(
    rf"""
      (?<![\w/.-]){_KIND}\s | [\s(\[]{_KIND}(?![\w/-]|\.\w)   # a word: secret "db" not found
    | \]\.{_KIND} | "{_KIND}\\?": | {_KIND}(?:Key|Name|Ref|Volume|Env|Pro) | PullSecret   # a field of a pod
    | (?:/namespaces/[\w-]+/|kubernetes\.io[/~]){_KIND}    # the URL of an object, or the path of a volume
    | (?i:admission[ ]?(?:webhook|policy)) | '[ ]denied[ ]request
    | The[ ]CronJob[ ]'                                    # as releases have stored it for skipped instants
    """,
    re.VERBOSE,
)


def redacted(message: str, viewer: Rights) -> str:
    """The message as this caller may see it."""
    if viewer.is_admin or _CONFIDENTIAL.search(message) is None:
        return message
    timeout, separator, _ = message.partition(NEVER_STARTED)
    return WITHHELD if _CONFIDENTIAL.search(timeout) else timeout + separator + WITHHELD


def wait_detail(kind: WhyKind, detail: str, viewer: Rights) -> str:
    """A reason to wait, as this caller may see it.

    The reason for a retry quotes the orchestrator, and the reason for a pause or limit may contain an operator's note.
    """
    if viewer.is_admin:
        return detail
    match kind:
        case WhyKind.PAUSED | WhyKind.LIMIT:
            return detail if viewer.has_role else without_note(detail)
        case WhyKind.POOL:
            return without_pool_counts(detail)
        case WhyKind.RETRY:
            return redacted(detail, viewer)
        case _:
            return detail
