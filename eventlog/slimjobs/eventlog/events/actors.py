"""The actor of a change: the caller, configuration or schedule that requested it.

Actors are stored in the record, beside the events (`Record.actors`), so every command has one without a field of its
own. They are information for audits. No fold depends on them, and they are never part of the state.
"""

from __future__ import annotations

import enum
from typing import Final

import msgspec

from slimjobs.eventlog.events.declaration import event_part
from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.roles import Role
from slimjobs.eventlog.events.runs import RUN_ID_BYTES
from slimjobs.eventlog.events.schedules import ScheduleId

MAX_ACTOR_TEXT: Final = 256
"""The greatest length of each text of an actor, in characters."""


class ActorKind(enum.StrEnum):
    """The kind of actor, which determines the fields that it can have."""

    INTERNAL = "Internal"  # an HTTP caller: `address`, `request_id`, and where known the pod, account and user
    EXTERNAL = "External"
    SCHEDULE = "Schedule"  # a schedule that was due: `schedule` and `instant`
    CONFIGURATION = "Configuration"  # `name` is the file or setting, `node` the node that read it
    CRON_JOB = "CronJob"  # `name` is the annotated CronJob
    NODE = "Node"  # `node` acted by itself: it restored the backup file `name` into a new cluster
    OFFLINE = "Offline"  # a command that `user` ran on the directory of the stopped `node`


@event_part(archive="kind address request_id pod service_account user name node schedule instant role")
@added(2)
@added(3, "role", optional=True)
class Actor(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Who requested a change. Unknown fields are empty.

    `user` is the name of an access token, or the one that a trusted proxy sent. `schedule` is also set when a caller
    runs a schedule by hand, and `instant` (Unix ms) only when the schedule was due. An administrator has a `role` only
    if it used a named token.
    """

    kind: ActorKind
    address: str = ""
    request_id: str = ""
    pod: str = ""
    service_account: str = ""
    user: str = ""
    name: str = ""
    node: str = ""
    schedule: ScheduleId | None = None
    instant: int | None = None
    role: Role | None = None


RecordActors = tuple[tuple[int, Actor], ...]
"""The actors of a record, in order, each with the position of the first event that it caused."""


def sole_actor(actor: Actor | None) -> RecordActors:
    """The `Record.actors` of a record in which one actor caused all events."""
    return () if actor is None else ((0, actor),)


def is_valid_actor(actor: Actor) -> bool:
    """Whether all fields are within their bounds, as those from `actor_text` are."""
    texts = actor.address, actor.request_id, actor.pod, actor.service_account, actor.user, actor.name, actor.node
    joined = "".join(texts)
    is_short = len(joined) <= MAX_ACTOR_TEXT or max(map(len, texts)) <= MAX_ACTOR_TEXT
    return is_short and joined.isprintable() and (actor.schedule is None or len(actor.schedule) == RUN_ID_BYTES)


def actor_text(text: str) -> str:
    """Sanitizes external text: truncates it to `MAX_ACTOR_TEXT` and replaces unprintable characters by U+FFFD."""
    text = text[:MAX_ACTOR_TEXT]
    return text if text.isprintable() else "".join(each if each.isprintable() else "\ufffd" for each in text)
