"""The failure of a removed job is not retried with the program of `Default`. The jobs' ledger shows what has run."""

import json

import pytest

from tests.support.nodes import node, slimjobs

pytestmark = pytest.mark.slow


def test_retry_never_starts_default_instead(tmp_path):
    ledger, file = tmp_path / "ledger", tmp_path / "jobs.json"

    def job(name):
        return {"Command": ["sh", "-c", f"echo {name} >> {ledger}; exit 1"], "BackoffLimit": 0}

    file.write_text(json.dumps({"Configurations": {"Default": job("default"), "payroll": job("payroll")}}))
    with node(tmp_path / "data", SlimFaas__JobsConfiguration="", SlimFaas__JobsConfigurationFile=file) as served:
        own, undeclared = (served.request("POST", f"/job/{name}?wait=30").body["Id"] for name in ("payroll", "other"))
        file.write_text(json.dumps({"Configurations": {"Default": job("default")}}))
        served.until(lambda: served.request("POST", "/dry-run/payroll").body["Queue"] == "default", "it is removed")
        for arguments in ([f"payroll/{own}"], ["--failed", "--job", "payroll", "--yes"]):
            refused = slimjobs("retry", *arguments, SLIMJOBS_URL=served.url)
            assert refused.returncode == 1
            assert "'payroll' is no longer declared" in refused.stderr
        slimjobs("retry", "--wait", f"other/{undeclared}", SLIMJOBS_URL=served.url)
    assert ledger.read_text().split() == ["payroll", "default", "default"]
