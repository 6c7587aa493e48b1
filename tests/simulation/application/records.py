"""What the application and its jobs write down for the judge. Times are seconds of the simulation's own clock."""

from __future__ import annotations

from dataclasses import dataclass, field

TRIES = 3
"""How often a job is tried at most, by its `Requeue`."""

FINAL_EXIT_CODE = 2
"""The exit code after which no try follows."""


@dataclass
class Attempt:
    """A line of the jobs' ledger."""

    run: str
    upload: str
    page: str
    """The item of a group; empty for another job."""
    created_at: float
    started_at: float
    ended_at: float | None = None
    exit_code: int | None = None
    """None while it runs, and if it was killed."""


@dataclass
class Reading:
    """A status that a node has returned."""

    asked_at: float
    answered_at: float
    status: dict


@dataclass
class Click:
    """One use of the Retry button. A double click has two responses."""

    at: float
    accepted: list[str] = field(default_factory=list)
    """The ids of the new runs."""
    refusals: list[str] = field(default_factory=list)


@dataclass
class Work:
    """An id that the application has stored: that of a trigger, or of a retry."""

    id: str
    requested_at: float
    readings: list[Reading] = field(default_factory=list)
    clicks: list[Click] = field(default_factory=list)
    stops: set[str] = field(default_factory=set)
    """`cancel` and `delete`, if they were requested."""

    @property
    def end(self) -> Reading | None:
        """The first status that showed an end."""
        return next((each for each in self.readings if each.status["HasEnded"]), None)


@dataclass
class Upload:
    name: str
    job: str
    customer: str
    pages: tuple[str, ...]
    """The items of a group; empty for another job."""
    works: list[Work] = field(default_factory=list)
    """The trigger, and then each retry."""


@dataclass
class Callback:
    at: float
    webhook_id: str
    body: dict


@dataclass
class Records:
    uploads: list[Upload] = field(default_factory=list)
    ledger: list[Attempt] = field(default_factory=list)
    callbacks: list[Callback] = field(default_factory=list)
