"""The settings for idempotency keys, on a real node."""

import pytest

from slimjobs.deploy.server.node_settings import machine_settings
from tests.core.configuration.support.settings import settings
from tests.support.builds import CURRENT, LAST_CODE, extract_release
from tests.support.nodes import node

JOBS = {name: {"Command": ["/bin/true"]} for name in ("busy", "quiet")}


def key(value):
    return {"Idempotency-Key": str(value)}


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        ({}, (100_000, 50_000)),
        ({"SlimFaas__MaxIdempotencyKeys": "100000"}, (100_000, 100_000)),
        ({"SlimFaas__MaxIdempotencyKeys": "300000", "SlimFaas__MaxIdempotencyKeysPerJob": "7"}, (300_000, 7)),
    ],
    ids=["defaults", "raised-total", "both"],
)
def test_explicit_total_applies_everywhere(variables, expected):
    limits = machine_settings(settings(**variables)).limits
    assert (limits.idempotency_keys, limits.idempotency_keys_per_job) == expected


@pytest.mark.parametrize(
    ("volume_mib", "expected"), [(4, (10_000, 10_000)), (10, (20_480, 10_240)), (2048, (100_000, 50_000))]
)
def test_default_key_limits_fit_a_small_volume(volume_mib, expected):
    limits = machine_settings(settings(), volume_mib << 20).limits
    assert (limits.idempotency_keys, limits.idempotency_keys_per_job) == expected


@pytest.mark.slow
def test_job_at_its_key_limit_is_reported_and_refused(tmp_path):
    limits = {"SlimFaas__MaxIdempotencyKeysPerJob": "5", "SlimFaas__IdempotencyKeySeconds": "7200"}
    with node(tmp_path, JOBS, **limits) as running:
        for used in range(1, 6):
            assert running.request("POST", "/job/busy", headers=key(used)).status == 202
            status = running.request("GET", "/jobs/status").text
            assert ("Job 'busy' uses at least 80 % of its 5 idempotency keys" in status) == (used >= 4)
        assert running.request("POST", "/job/quiet", headers=key(1)).status == 202
    with node(tmp_path, JOBS, **limits | {"SlimFaas__IdempotencyKeySeconds": "60"}) as running:
        assert running.request("POST", "/job/busy", headers=key(1)).headers["Idempotent-Replayed"] == "true"
        refused = running.request("POST", "/job/busy", headers=key(6))
        assert refused.status == 429
        assert 7000 < int(refused.headers["Retry-After"]) <= 7200
        metrics = running.request("GET", "/metrics").text
        for name, value in (("limit", 5), ("limit_used", 5), ("limit_refusals_total", 1)):
            assert f'slimfaas_jobs_{name}{{limit="definition_idempotency_keys"}} {value}' in metrics


@pytest.mark.slow
@pytest.mark.parametrize("setting", ["SlimFaas__MaxIdempotencyKeys", "SlimFaas__MaxIdempotencyKeysPerJob"])
@pytest.mark.parametrize("release", [None, LAST_CODE], ids=["current", "released"])
def test_plain_runs_leave_room_for_requests_with_a_key(tmp_path, setting, release):
    commands = CURRENT if release is None else extract_release(tmp_path / "release", release=release)
    with node(tmp_path / "data", JOBS, **{setting: "4"}) as running:
        client = running.ready().client
        for _ in range(3):
            plain = commands.run("run", "--url", running.url, "busy")
            assert plain.returncode == 0, plain.stderr
        ended = client.wait(client.trigger("busy"))
        client.retry(ended)

        client.trigger("busy", key="single")
        client.retry(ended, key="retry")
        client.request("POST", "/jobs", [{"Name": "busy"}, {"Name": "busy"}], key("batch"))
        client.request("POST", "/job-schedules/busy", {"Schedule": "0 0 29 2 *"}, key("schedule"))
        assert running.request("POST", "/job/busy", headers=key("fifth")).status == 429

        client.trigger("busy")
        assert len(list(client.runs(job="busy"))) == 10
