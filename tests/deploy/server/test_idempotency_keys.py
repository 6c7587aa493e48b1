"""The settings for idempotency keys, on a real node."""

from http.client import HTTPConnection

import pytest

from slimjobs.deploy.server.node_settings import machine_settings
from tests.core.configuration.support.settings import settings
from tests.support.nodes import node
from tests.timing import HANG_SECONDS

JOBS = {name: {"Command": ["/bin/true"]} for name in ("busy", "quiet")}


def request(running, method, path, **headers):
    connection = HTTPConnection("127.0.0.1", running.port, timeout=HANG_SECONDS)
    try:
        connection.request(method, path, headers={name.replace("_", "-"): value for name, value in headers.items()})
        response = connection.getresponse()
        return response.status, response.headers, response.read().decode()
    finally:
        connection.close()


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        ({}, (10_000, 100_000, 50_000)),
        ({"SlimFaas__MaxIdempotencyKeys": "100000"}, (100_000, 100_000, 100_000)),
        ({"SlimFaas__MaxIdempotencyKeys": "300000", "SlimFaas__MaxIdempotencyKeysPerJob": "7"}, (300_000, 300_000, 7)),
    ],
    ids=["defaults", "raised-total", "both"],
)
def test_explicit_total_applies_everywhere(variables, expected):
    limits = machine_settings(settings(**variables)).limits
    assert (limits.total_keys(1), limits.total_keys(2), limits.idempotency_keys_per_job) == expected


@pytest.mark.parametrize(
    ("volume_mib", "expected"), [(4, (10_000, 10_000)), (10, (20_480, 10_240)), (2048, (100_000, 50_000))]
)
def test_default_key_limits_fit_a_small_volume(volume_mib, expected):
    limits = machine_settings(settings(), volume_mib << 20).limits
    assert (limits.total_keys(2), limits.idempotency_keys_per_job) == expected


@pytest.mark.slow
def test_job_at_its_key_limit_is_reported_and_refused(tmp_path):
    limits = {"SlimFaas__MaxIdempotencyKeysPerJob": "5", "SlimFaas__IdempotencyKeySeconds": "7200"}
    with node(tmp_path, JOBS, **limits) as running:
        for used in range(1, 6):
            assert request(running, "POST", "/job/busy", Idempotency_Key=str(used))[0] == 202
            status = request(running, "GET", "/jobs/status")[2]
            assert ("Job 'busy' uses at least 80 % of its 5 idempotency keys" in status) == (used >= 4)
        assert request(running, "POST", "/job/quiet", Idempotency_Key="1")[0] == 202
    with node(tmp_path, JOBS, **limits | {"SlimFaas__IdempotencyKeySeconds": "60"}) as running:
        assert request(running, "POST", "/job/busy", Idempotency_Key="1")[1]["Idempotent-Replayed"] == "true"
        status, headers, _ = request(running, "POST", "/job/busy", Idempotency_Key="6")
        assert status == 429
        assert 7000 < int(headers["Retry-After"]) <= 7200
        metrics = request(running, "GET", "/metrics")[2]
        for name, value in (("limit", 5), ("limit_used", 5), ("limit_refusals_total", 1)):
            assert f'slimfaas_jobs_{name}{{limit="definition_idempotency_keys"}} {value}' in metrics
