"""A command that sends a preview and then its request prints their common warning once."""

from datetime import timedelta
from types import SimpleNamespace

from slimjobs.client.transport import INDEX_HEADER
from slimjobs.deploy.cli.client import connect
from tests.client.support.relay import refuse_with, relay

RESPONSE = (
    f"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n{INDEX_HEADER}: 1\r\n"
    'X-SlimFaas-History-From: 4102444800000\r\n\r\n{"Count": 1}'
).encode()


def test_gap_is_printed_once(capfd):
    with relay(SimpleNamespace(port=0), refuse_with(RESPONSE), refuse_with(RESPONSE)) as proxy:
        client = connect(proxy.url)
        assert [client.retry_runs(dry_run=dry_run, since=timedelta(hours=12)) for dry_run in (True, False)] == [1, 1]
    warning = "slimjobs: the history lacks the runs that ended before 2100-01-01T00:00:00+00:00\n"
    assert capfd.readouterr().err == warning
