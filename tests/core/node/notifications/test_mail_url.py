"""The URLs of webhooks that send email, as a configuration has them."""

import json

import pytest

from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.configuration.fields.webhooks import parse_url
from tests.core.node.notifications.support.receiver import SECRET

ADDRESSES = "from=a@b.c&to=d@e.f"


def problems(**webhook):
    return [str(each) for each in read_configuration(json.dumps({"Webhooks": {"ops": webhook}})).problems]


@pytest.mark.parametrize(
    ("start", "host", "port", "is_loopback"),
    [
        ("smtp://localhost", "localhost", 25, True),
        ("SMTPS://Mail.Example.com/", "mail.example.com", 465, False),
        ("smtp://[::1]:587", "::1", 587, True),
        ("smtp://[2001:db8::1]", "2001:db8::1", 25, False),
        ("smtp://127.0.0.2", "127.0.0.2", 25, True),
        ("smtp://127.0.0.1.example.com", "127.0.0.1.example.com", 25, False),
        ("smtp://localhost:x@example.com", "example.com", 25, False),
    ],
)
def test_host_and_port(start, host, port, is_loopback):
    url = parse_url(f"{start}?{ADDRESSES}")
    assert (url.host, url.port, url.is_loopback) == (host, port, is_loopback)


def test_percent_is_decoded_and_plus_is_not():
    url = parse_url("smtp://a@b.c:p%2F+:%C3%A4@localhost?to=d+1@e.f,%20g%2B2%40e.f,d+1@e.f&from=a+b@c&tls=no")
    assert (url.user, url.password.decode()) == (b"a@b.c", "p/+:ä")
    assert (url.sender, url.recipients, repr(url)) == ("a+b@c", ("d+1@e.f", "g+2@e.f"), "MailUrl(...)")


@pytest.mark.parametrize(
    ("url", "error"),
    [
        (f"smtp://u:T0KEN@h?{ADDRESSES}&tls=no", "the password would be sent unencrypted"),
        (f"smtp://u:T0KEN@localhost.h?{ADDRESSES}&tls=no", "the password would be sent unencrypted"),
        (f"smtp://u:T0KEN/x@h?{ADDRESSES}", "percent-encode"),
        (f"smtp://u:[T0KEN@h?{ADDRESSES}", "percent-encode"),
        (f"smtp://u:1/T0KEN@h?{ADDRESSES}", "has no path"),
        (f"smtp://u:1#T0KEN@h?{ADDRESSES}", "has no path and no '#'"),
        (f"smtp://u:1?T0KEN@h?{ADDRESSES}", "only the options"),
        (f"smtp://T0KEN@h?{ADDRESSES}", "both a user and a password"),
        (f"smtp://u:T0KEN%00@h?{ADDRESSES}", "without NUL"),
        (f"smtp://h:0?{ADDRESSES}", "valid host and port"),
        (f"smtp://h?{ADDRESSES}&tls=T0KEN", "the only value of 'tls' is 'no'"),
        (f"smtps://h?{ADDRESSES}&tls=no", "smtps always uses TLS"),
        (f"smtp://h?{ADDRESSES}&to=g@h.i", "'to' is given twice; separate recipients by commas"),
        ("smtp://h?to=d@e.f", "needs 'from'"),
        ("smtp://h?from=d@e.f", "needs 'to'"),
        (f"smtp://h?{ADDRESSES},", "recipient 2 of 'to' must be one address"),
        (f"smtp://h?{ADDRESSES}%0D%0AT0KEN", "recipient 1 of 'to' must be one address"),
        (f"smtp://h?{ADDRESSES},%C3%A4@T0KEN", "in ASCII"),
        (f"smtp://h?{ADDRESSES},{'x' * 254}@T0KEN", "must be one address"),
        ("smtp://h?from=T0KEN%20<a@b.c>&to=d@e.f", "'from' must be one address"),
        (f"smtp://h?{ADDRESSES}{',g@h.i' * 50}", "at most 50 recipients"),
    ],
    ids=lambda text: text[:50],
)
def test_error_does_not_quote_the_url(url, error):
    [problem] = problems(Url=url)
    assert error in problem
    assert "t0ken" not in problem.lower()


@pytest.mark.parametrize(("key", "value"), [("Secret", SECRET), ("secretFile", "/secret"), ("Format", "Slack")])
def test_keys_of_requests_are_refused(key, value):
    [problem] = problems(Url=f"smtp://h?{ADDRESSES}", **{key: value})
    assert f"not signed, so remove '{key[0].upper()}{key[1:]}'" in problem
