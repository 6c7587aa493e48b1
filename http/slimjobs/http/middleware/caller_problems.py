"""Problems that a request reveals, and that its response cannot tell anybody who would fix them.

For example, a script sends a trigger at night and closes its socket at once. If the node can no longer find the
script's user, it refuses the trigger, and nobody reads the 403. So `status` lists a problem for a day.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NoReturn

import trio

from slimjobs.http.middleware.proxies import HIDDEN_PROXY, HIDDEN_PROXY_SECONDS

CLOSED_CALLER_SECONDS: Final = 24 * 3600.0
CLOSED_CALLER: Final = (
    "In the last 24 hours, this node refused a trigger or another write from its own machine. The caller had closed "
    "its socket without waiting for the response, so the node could not find its Unix user. The node's log messages "
    "name the request. Let that caller read the response, or give it a token"
)


class RecentProblem:
    """A problem that lasts for some time after its latest occurrence."""

    def __init__(self, text: str, seconds: float) -> None:
        self._text = text
        self._seconds = seconds
        self._occurred = trio.Event()

    def note(self) -> None:
        """It has occurred now."""
        self._occurred.set()

    async def report_forever(self, report: Callable[[tuple[str, ...]], None]) -> NoReturn:
        """Report the text when the problem begins, and no text when it ends."""
        while True:
            await self._occurred.wait()
            report((self._text,))
            while self._occurred.is_set():
                self._occurred = trio.Event()
                with trio.move_on_after(self._seconds):
                    await self._occurred.wait()
            report(())


class CallerProblems:
    """The application notes these problems, and the node reports them."""

    def __init__(self) -> None:
        self.hidden_proxy = RecentProblem(HIDDEN_PROXY, HIDDEN_PROXY_SECONDS)
        self.closed_caller = RecentProblem(CLOSED_CALLER, CLOSED_CALLER_SECONDS)
