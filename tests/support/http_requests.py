"""One blocking HTTP request to a process of the test. It imports nothing of the product."""

import http.client
import json
from contextlib import closing
from dataclasses import dataclass, field

from tests.support.ports import LOOPBACK
from tests.timing import HANG_SECONDS


@dataclass(frozen=True)
class Response:
    status: int | None
    content: bytes = b""
    headers: http.client.HTTPMessage = field(default_factory=http.client.HTTPMessage, repr=False)

    def json(self):
        return json.loads(self.content)

    @property
    def text(self):
        return self.content.decode(errors="backslashreplace")

    @property
    def body(self):
        """The parsed JSON, or the text of any other media type."""
        is_json = self.headers.get_content_type() in ("application/json", "application/problem+json")
        return self.json() if is_json else self.text

    @property
    def is_retryable(self):
        return self.status in (None, 503, 504)


def request(port, method, target, body=None, *, headers=None, host=LOOPBACK, source="", seconds=HANG_SECONDS):
    """Send a body of bytes unchanged, and any other as JSON. Raises OSError or HTTPException."""
    content = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
    source_address = (source, 0) if source else None
    with closing(http.client.HTTPConnection(host, port, seconds, source_address)) as connection:
        connection.request(method, target, content, headers or {})
        response = connection.getresponse()
        return Response(response.status, response.read(), response.headers)


def try_request(*arguments, **options):
    """Like `request`, but a failed connection gives a response whose status is None."""
    try:
        return request(*arguments, **options)
    except OSError, http.client.HTTPException:
        return Response(None)
