"""The dashboard's policy allows a browser what the page contains, and nothing else. `make e2e` tests the page."""

from __future__ import annotations

import hashlib
import re
from base64 import b64encode

from tests.http.support.client import Client


async def test_the_policy_allows_what_is_in_the_page_and_nothing_else(outside: Client) -> None:
    answer = await outside.get("/")
    assert (answer.status, answer.headers["content-type"]) == (200, "text/html; charset=utf-8")
    directives = dict(each.split(" ", 1) for each in answer.headers["content-security-policy"].split("; "))
    assert directives["default-src"] == "'none'"
    for kind in ("style", "script"):
        [text] = re.findall(rb"<%b[^>]*>(.*?)</%b>" % (kind.encode(), kind.encode()), answer.body, re.S)
        digest = b64encode(hashlib.sha256(text).digest()).decode()
        assert directives[f"{kind}-src"] == f"'sha256-{digest}'"
    assert not re.search(rb"\s(on\w+|style)=", answer.body), "an attribute that the policy forbids"
