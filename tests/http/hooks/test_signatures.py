"""The three schemes, against signatures that their vendors made."""

import pytest

from slimjobs.core.node.notifications.hook_secrets import load_keys
from slimjobs.eventlog.events.definitions import Hook, HookSignature
from slimjobs.http.hooks.signatures import ExpiredSignature, InvalidSignature, verify

SIGNED_AT = 1614265330

# GitHub and Standard Webhooks publish theirs. Stripe's is from `generate_signature_header` of its Python library 17.2.
VECTORS = {
    HookSignature.GITHUB: (
        "It's a Secret to Everybody",
        b"Hello, World!",
        {b"x-hub-signature-256": b"sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17"},
    ),
    HookSignature.STRIPE: (
        "whsec_example",
        b'{"id": "evt_1", "object": "event"}',
        {b"stripe-signature": b"t=1614265330,v1=4921ed33d0f8e41af41103252aaef98dde4fdb34b9612928f3d267d29af6df31"},
    ),
    HookSignature.STANDARD: (
        "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw",
        b'{"test": 2432232314}',
        {
            b"webhook-id": b"msg_p5jXN8AQM9LWM0D4loKWxJek",
            b"webhook-timestamp": b"1614265330",
            b"webhook-signature": b"v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=",
        },
    ),
}


@pytest.fixture
def vector(scheme, monkeypatch):
    secret, body, headers = VECTORS[scheme]
    monkeypatch.setenv("HOOK_SECRET", secret)
    return load_keys(Hook(scheme, secret_variable="HOOK_SECRET")), headers, body


def damaged(text):
    for at in range(len(text)):
        yield text[:at]
        yield text[:at] + b"\xff" + text[at + 1 :]


@pytest.mark.parametrize("scheme", HookSignature)
def test_every_byte_counts(scheme, vector):
    keys, headers, body = vector
    verify(scheme, keys, headers, body, 1000 * SIGNED_AT)
    requests = [(headers | {name: each}, body) for name in headers for each in damaged(headers[name])]
    for request in requests + [(headers, each) for each in damaged(body)]:
        with pytest.raises(InvalidSignature):
            verify(scheme, keys, *request, 1000 * SIGNED_AT)


@pytest.mark.parametrize("scheme", [HookSignature.STRIPE, HookSignature.STANDARD])
@pytest.mark.parametrize("sign", [1, -1])
def test_time_may_be_five_minutes_off(scheme, vector, sign):
    verify(scheme, *vector, 1000 * (SIGNED_AT + sign * 300))
    with pytest.raises(ExpiredSignature, match="301 s off"):
        verify(scheme, *vector, 1000 * (SIGNED_AT + sign * 301))


def test_missing_label_is_named():
    with pytest.raises(InvalidSignature, match="begins with 'sha256='"):
        verify(HookSignature.GITHUB, [b"key"], {b"x-hub-signature-256": b"ab"}, b"", 0)
