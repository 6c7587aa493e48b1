"""A token that reads more than it operates can do no more when the leader has the last release."""

import secrets

import pytest

from tests.support.builds import LAST_CODE, extract_release
from tests.support.clusters import Cluster
from tests.support.nodes import configuration, slimjobs

pytestmark = pytest.mark.slow


def test_commands_read_all_jobs_and_change_only_their_own(tmp_path):
    token, tokens = secrets.token_hex(32), tmp_path / "tokens"
    tokens.write_text(f"billing:{token} operate billing-* read *\n")
    jobs = {name: {"Command": ["false"], "BackoffLimit": 0} for name in ("billing-invoice", "payroll")}
    with Cluster(tmp_path, {"SlimFaas__JobsConfiguration": configuration(jobs)}) as cluster:
        leader, _, follower = cluster
        leader.build = extract_release(tmp_path / "released", release=LAST_CODE)
        follower.settings["SlimFaas__AccessTokenFile"] = tokens
        cluster.start().ready().lead_with(leader)
        runs = {job: cluster.trigger(job) for job in jobs}
        for job, run in runs.items():
            follower.until_status(job, run, "Failed")

        def command(*arguments):
            return slimjobs(*arguments, SLIMJOBS_URL=follower.url, SLIMJOBS_TOKEN=token)

        for report in ("status", "history", "missing"):
            shown = command(report)
            assert all(job in shown.stdout for job in jobs), report
            assert "were searched" not in shown.stderr, report
        for action in (("run",), ("queue", "pause"), ("dismiss",), ("retry", "--missing")):
            assert "The caller has the role 'operate' for billing-*." in command(*action, "payroll").stderr, action
        for action in ("retry", "delete"):
            assert "needs the right 'operate' for job 'payroll'" in command(action, runs["payroll"]).stderr, action
        as_billing = {"Authorization": f"Bearer {token}"}
        assert follower.request("POST", "/runs/delete?from=0", headers=as_billing).body == {"Count": 1}
        assert follower.row("payroll", runs["payroll"])["Status"] == "Failed"
        assert command("run", "billing-invoice").returncode == 0
        assert cluster.leader() is leader
