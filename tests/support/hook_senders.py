"""The headers and forms that the senders of webhooks make."""

import hmac
from datetime import UTC, datetime
from urllib.parse import urlencode

from standardwebhooks import Webhook

SECRET = "whsec_" + "c2VjcmV0" * 4


def github(body, secret=SECRET, **_):
    return {"x-hub-signature-256": "sha256=" + hmac.new(secret.encode(), body, "sha256").hexdigest()}


def stripe(body, secret=SECRET, *, at, **_):
    signature = hmac.new(secret.encode(), b"%d.%b" % (at, body), "sha256").hexdigest()
    return {"stripe-signature": f"t={at},v1={'0' * 64},v1={signature},v0={'0' * 64}"}


def standard(body, secret=SECRET, *, at, message="msg_1"):
    signature = Webhook(secret).sign(message, datetime.fromtimestamp(at, UTC), body.decode())
    return {"webhook-id": message, "webhook-timestamp": str(at), "webhook-signature": f"v1,b2xk {signature}"}


def form(body):
    return urlencode({"payload": body}).encode()
