"""The client names the periods that a result lacks."""

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from slimjobs.client.transport import INDEX_HEADER
from tests.client.support.relay import refuse_with, relay

HOUR = 3_600_000
START = f"X-SlimFaas-History-From: {5 * HOUR}\r\n"
HOLE = f"{START}X-SlimFaas-History-Gaps: 0-{HOUR},{3 * HOUR}-{5 * HOUR}\r\n"


def at(hour):
    return datetime(1970, 1, 1, tzinfo=UTC) + timedelta(hours=hour)


def server(*responses):
    """Responds with these headers and bodies in turn."""
    head = f"HTTP/1.1 200 X\r\nContent-Type: application/json\r\n{INDEX_HEADER}: 1\r\n"
    script = (refuse_with(f"{head}{headers}\r\n{body}".encode()) for headers, body in responses)
    return relay(SimpleNamespace(port=0), *script)


@pytest.mark.parametrize(
    ("headers", "filters", "hours"),
    [
        ("", {"since": at(0)}, []),
        (START, {}, []),
        (START, {"since": at(4)}, [(0, 5)]),
        (START, {"active_at": at(4)}, [(0, 5)]),
        (START, {"since": at(5)}, []),
        (START, {"day": "1970-01-01"}, [(0, 5)]),
        (START, {"day": "1970-01-02"}, []),
        (HOLE, {}, [(3, 5)]),
        (HOLE, {"since": at(0)}, [(0, 1), (3, 5)]),
        (HOLE, {"since": at(1), "until": at(3)}, []),
        (HOLE, {"since": at(2), "until": at(4)}, [(3, 5)]),
    ],
)
def test_gap_in_the_period_is_reported_once(connect, headers, filters, hours):
    gaps = []
    with server((f'{headers}Link: </runs?continue=x>; rel="next"\r\n', "[{}]"), (headers, "[{}]")) as proxy:
        assert len(list(connect(proxy.url).runs(on_gap=lambda *gap: gaps.append(gap), **filters))) == 2
    assert gaps == [(at(start), at(end)) for start, end in hours]


def test_gap_is_a_warning_by_default(connect):
    warnings = []
    with server((HOLE, "[]"), (START, '{"Count": 1}')) as proxy:
        client = connect(proxy.url, on_warning=warnings.append)
        assert (list(client.runs()), client.retry_runs(since=at(4))) == ([], 1)
    assert warnings == [
        "the history lacks the runs that ended between 1970-01-01T03:00:00+00:00 and 1970-01-01T05:00:00+00:00",
        "the history lacks the runs that ended before 1970-01-01T05:00:00+00:00",
    ]
