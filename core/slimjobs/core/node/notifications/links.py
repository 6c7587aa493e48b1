"""The links in a notification. Every node imports this module, so it must not import `sender`."""

from __future__ import annotations

from typing import NamedTuple

from slimjobs.core.configuration.settings.logs_url import LogsUrl
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import schedule_id_text
from slimjobs.projections.notifications.tables import Notification, RunEnding, SkippedInstants


class NotificationLinks(NamedTuple):
    """Builds links from the settings `PublicUrl` and `LogsUrl`. Without its setting, a link is None."""

    public_url: str | None = None
    logs_url: LogsUrl | None = None

    def dashboard(self, notification: Notification) -> str | None:
        """The page of the run, schedule or job."""
        details, job = notification.details, notification.job
        if isinstance(details, SkippedInstants):
            return self.page(f"{job}/schedules/{schedule_id_text(details.schedule)}")
        return self.page(f"{job}/{run_id_text(details.run)}" if isinstance(details, RunEnding) else job)

    def page(self, path: str) -> str | None:
        """A page of the dashboard; its overview if the path is empty."""
        return f"{self.public_url.rstrip('/')}/#/{path}" if self.public_url else None

    def log_store(self, notification: Notification) -> str | None:
        """The link to the run's output in the log store, if the run had an attempt."""
        ending = notification.details
        if self.logs_url is None or not isinstance(ending, RunEnding) or not ending.attempts:
            return None
        return self.logs_url.for_run(notification.job, ending.run, ending.admitted_at, notification.at)
