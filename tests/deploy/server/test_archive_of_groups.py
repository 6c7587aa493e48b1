"""The archive of a real node that ran a group, with parameters, concurrency keys, results and a requeued item."""

import gzip

import pytest

from tests.support.nodes import node, slimjobs

pytestmark = pytest.mark.slow

JOBS = {
    "item": {
        "Command": ["sh", "-c", 'echo "$CUSTOMER" > "$SLIMFAAS_RESULT_FILE"; exit $0'],
        "Parameters": {"CUSTOMER": {"Default": "hidden-default"}},
        "KeepResult": True,
        "Requeue": {"Times": 1, "DelaySeconds": 1},
    },
    "group": {"GroupOf": ["item"], "Parameters": {"CUSTOMER": {}}},
}


def test_values_are_digests_and_each_line_is_about_one_run(tmp_path):
    items = [{"Args": [code], "ConcurrencyKey": "hidden-key"} for code in "01"]
    key, archive = str(tmp_path / "key"), tmp_path / "archive"
    with node(tmp_path / "data", JOBS) as served:
        served.client.wait(served.client.trigger("group", parameters={"CUSTOMER": "hidden-value"}, items=items), 60)
        runs = [each.id for each in served.client.runs()]
        assert slimjobs("audit", "keygen", key).returncode == 0
        assert slimjobs("archive", str(archive), "--key", key, "--url", served.url).returncode == 0
    text = b"".join(gzip.decompress(part.read_bytes()) for part in archive.rglob("*.gz")).decode()
    assert "hidden" not in text
    assert [text.count(f'"{field}":"hmac-sha256:') for field in ("result", "concurrency_key")] == [3, 3]
    assert (len(runs), max(sum(run in line for run in runs) for line in text.splitlines())) == (4, 1)
