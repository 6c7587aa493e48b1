"""The dashboard's policy allows a browser what the page contains, and nothing else. `make e2e` tests the page."""

from __future__ import annotations

import hashlib
import re
from base64 import b64encode

from tests.http.support.client import Client


async def test_csp_allows_only_inline_content(external_client: Client) -> None:
    response = await external_client.get("/")
    assert (response.status, response.headers["content-type"]) == (200, "text/html; charset=utf-8")
    directives = dict(each.split(" ", 1) for each in response.headers["content-security-policy"].split("; "))
    assert directives["default-src"] == "'none'"
    for kind in ("style", "script"):
        [text] = re.findall(rb"<%b[^>]*>(.*?)</%b>" % (kind.encode(), kind.encode()), response.body, re.S)
        digest = b64encode(hashlib.sha256(text).digest()).decode()
        assert directives[f"{kind}-src"] == f"'sha256-{digest}'"
    assert not re.search(rb"\s(on\w+|style)=", response.body), "an attribute that the policy forbids"
