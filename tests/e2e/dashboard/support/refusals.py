"""Responses that a test gives in the place of a node."""


def unavailable(detail, headers=None):
    """The arguments of `route.fulfill` for a node's 503. Without the index, the page would take it for a gateway's."""
    return {"status": 503, "json": {"detail": detail}, "headers": {"x-slimfaas-index": "0", **(headers or {})}}
