"""Asks the API server whether this node has a right, by a SelfSubjectAccessReview. Any account may, by default."""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.orchestrators.kubernetes.api_server.api import Api, NoResponse, api_error

ACCESS_REVIEWS_PATH: Final = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"


class _ReviewStatus(msgspec.Struct, frozen=True):
    allowed: bool


class _Review(msgspec.Struct, frozen=True):
    status: _ReviewStatus


async def is_allowed(
    api: Api, verb: str, resource: str, *, group: str = "", namespace: str = "", timeout_seconds: float
) -> bool:
    """Whether this node may do that; without a namespace, in the whole cluster. Raises `ApiError` and `NoResponse`."""
    about = {"namespace": namespace, "verb": verb, "group": group, "resource": resource}
    body = {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SelfSubjectAccessReview",
        "spec": {"resourceAttributes": about},
    }
    response = await api.call("POST", ACCESS_REVIEWS_PATH, body, timeout_seconds=timeout_seconds)
    if response.status not in (200, 201):
        raise api_error(response)
    try:
        return msgspec.json.decode(response.body, type=_Review).status.allowed
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise NoResponse(f"the review cannot be read: {error}") from error
