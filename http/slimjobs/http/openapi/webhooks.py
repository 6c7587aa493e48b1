"""The document's `webhooks`: the requests that a webhook of the format `Standard` receives."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final, get_args, get_type_hints

from slimjobs.core.node.notifications.bodies import NotificationBody
from slimjobs.http.routes.declaration import JSON_TYPE
from slimjobs.http.routes.parameters import Schema

NOTIFICATIONS: Final[Mapping[str, type]] = {
    name: body for body in get_args(NotificationBody) for name in get_args(get_type_hints(body)["type"])
}
"""The struct of each `type`, such as `run.failed`."""

_HEADERS: Final = [
    {"name": name, "in": "header", "required": required, "description": description, "schema": {"type": "string"}}
    for name, required, description in (
        ("webhook-id", True, "It is the same in a repeated delivery."),
        ("webhook-timestamp", True, "The time of this delivery, in Unix seconds."),
        ("webhook-signature", False, "A signature of Standard Webhooks for each secret, if the webhook has any."),
    )
]
_RESPONSES: Final = {
    "2XX": {"description": "The notification is delivered."},
    "410": {"description": "Nothing more is sent to this URL."},
    "default": {"description": "The notification is sent again later."},
}


def webhooks_of(schemas: Iterator[Schema]) -> Schema:
    """The path item of each type. `schemas` yields those of the bodies, in the order of `NOTIFICATIONS`."""
    return {
        name: {
            "post": {
                "operationId": "on" + name.title().replace(".", ""),
                "description": body.__doc__ or "",
                "security": [],
                "parameters": _HEADERS,
                "requestBody": {"required": True, "content": {JSON_TYPE: {"schema": next(schemas)}}},
                "responses": _RESPONSES,
            }
        }
        for name, body in NOTIFICATIONS.items()
    }
