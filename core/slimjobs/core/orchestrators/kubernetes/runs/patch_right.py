"""Finds out whether this node may patch pods. Without that right it cannot lift a gate, so it must not add one.

SlimFaas' Role lacks the right:

    09:00:00  the node starts, and asks        no: the fault `PodsNotGated` begins
    09:00:05  it asks before it creates a Job  no: the Job gets no gate
    09:09:50  somebody adds the rule
    09:10:00  it asks, as every 30 s           yes: the fault ends, and new Jobs get a gate without a question

A creation never relies on an earlier "no". An API server that is starting denies everything until it has read the
Roles, and that is just when the Job controller creates duplicates.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import trio

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.orchestrators.kubernetes.api_server.api import Api, ApiError, NoResponse
from slimjobs.core.orchestrators.kubernetes.api_server.rights import is_allowed

REVIEW_TIMEOUT_SECONDS: Final = 5.0
REVIEW_INTERVAL_SECONDS: Final = 30.0
RETRY_PAUSES_SECONDS: Final = (0.0, 0.5, 1.0, 2.0)
"""Before each review of a creation that has no answer yet. After the last one, its Job gets no gate."""

_CONSEQUENCE: Final = "so new runs get no scheduling gate, and Kubernetes can start two pods for one run"

ReportFaults = Callable[[tuple[AttentionEntry, ...]], None]


class PatchRight:
    """Caches whether this node may patch the pods of a namespace."""

    def __init__(self, api: Api, namespace: str) -> None:
        self._api = api
        self._namespace = namespace
        self._is_granted = False
        self._faults: tuple[AttentionEntry, ...] = ()
        self._report: ReportFaults = lambda _: None

    async def review_forever(self, report: ReportFaults) -> None:
        """Keep asking, and report the fault whenever it begins or ends."""
        self._report = report
        report(self._faults)
        while True:
            await self.review()
            await trio.sleep(REVIEW_INTERVAL_SECONDS)

    async def is_granted(self) -> bool:
        """Whether a new Job may get a gate. If not, a fault says why."""
        if not self._is_granted:
            await self._review_for_creation()
        return self._is_granted

    async def _review_for_creation(self) -> None:
        error = ""
        for pause in RETRY_PAUSES_SECONDS:
            await trio.sleep(pause)
            error = await self.review()
            if self._is_granted or self._faults:  # with a fault, a Job without a gate is already reported
                return
        self._set_faults((_unanswered(error),))

    async def review(self) -> str:
        """Ask once. Returns why there is no answer, and the last answer then stays in force. Otherwise it is empty."""
        try:
            self._is_granted = await is_allowed(
                self._api, "patch", "pods", namespace=self._namespace, timeout_seconds=REVIEW_TIMEOUT_SECONDS
            )
        except (NoResponse, ApiError) as error:
            return str(error)
        self._set_faults(() if self._is_granted else (_MISSING,))
        return ""

    def _set_faults(self, faults: tuple[AttentionEntry, ...]) -> None:
        if faults != self._faults:
            self._faults = faults
            self._report(faults)


_MISSING: Final = AttentionEntry(
    AttentionKind.PODS_NOT_GATED,
    AttentionSeverity.FAULT,
    f"The service may not patch pods, {_CONSEQUENCE}",
    'add this rule to the Role of its service account: {apiGroups: [""], resources: [pods], verbs: [patch]}',
)


def _unanswered(error: str) -> AttentionEntry:
    return AttentionEntry(
        AttentionKind.PODS_NOT_GATED,
        AttentionSeverity.FAULT,
        f"The service cannot find out whether it may patch pods, {_CONSEQUENCE}: {error}",
        "let its service account create SelfSubjectAccessReviews, as the ClusterRole system:basic-user does",
    )
