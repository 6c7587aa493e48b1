"""A nightly job that has silently stopped is reported once, although the leader dies before and after its deadline."""

import json

import pytest

from tests.core.node.notifications.support.receiver import SECRET, receiver
from tests.support.clusters import cluster
from tests.support.nodes import slimjobs
from tests.support.processes import until

SCRIPT = 'echo started; echo connecting; [ -e "$0" ] || { echo no database; exit 3; }'
PAGE = "https://jobs.example.com/#/nightly"


def configuration(database, url):
    nightly = {
        "Command": ["/bin/sh", "-c", SCRIPT, str(database)],
        "BackoffLimit": 0,
        "ExpectSuccessSeconds": 3,
        "Notify": [{"Webhook": "ops", "On": ["FirstFailure", "Overdue", "Recovered"], "OutputLines": 2}],
    }
    return json.dumps({"Webhooks": {"ops": {"Url": url, "Secret": SECRET}}, "Configurations": {"nightly": nightly}})


def status_of(running, member):
    return running.request("GET", "/jobs/status?job=nightly", via=member).body["Definitions"][0]


def run_to_end(running, member, status):
    run = running.trigger("nightly", via=member)
    member.until_status("nightly", run, status)
    return running.request("GET", f"/runs/{run}", via=member).body


def kill_leader(running):
    """Kill the leader, and start it again once another leads. Returns a follower."""
    leader = running.leader()
    leader.kill()
    status_of(running, running.started[0])
    leader.start()
    running.ready()
    return running.leader_first()[1]


def received(ops, **wanted):
    """The data of the distinct notifications that have these values."""
    distinct = {each.headers["webhook-id"]: each.verify()["data"] for each in list(ops.requests)}
    return [data for data in distinct.values() if wanted.items() <= data.items()]


# A slow start or end adds lapses of its own, so the one that matters is identified by the success before it.
@pytest.mark.slow
def test_forgotten_pause_is_reported_once(tmp_path):
    file, database = tmp_path / "jobs.json", tmp_path / "database"
    settings = {"SlimFaas__JobsConfigurationFile": str(file), "SlimFaas__JobsConfiguration": ""}
    database.touch()
    with receiver() as ops:
        file.write_text(configuration(database, ops.url))
        with cluster(tmp_path, {}, settings | {"SlimFaas__PublicUrl": "https://jobs.example.com/"}) as running:
            member = running.leader()
            last = run_to_end(running, member, "Succeeded")["FinishTimestamp"]
            assert running.request("POST", "/queues/nightly/pause", via=member).status == 200
            database.unlink()
            tonight = running.trigger("nightly", via=member)

            kill_leader(running)
            until(lambda: received(ops, NoSuccessSince=last), "the lapse is reported")
            member = kill_leader(running)
            assert status_of(running, member)["OverdueSinceTimestamp"] == last + 3000
            shown = slimjobs("list", "--url", member.url)
            assert "overdue since" in shown.stdout
            assert "(ExpectSuccessSeconds is 3). Its queue is paused" in shown.stderr
            lines = member.get("/metrics").splitlines()
            metrics = dict(line.split() for line in lines if '{definition="nightly"}' in line)
            assert metrics['slimfaas_jobs_overdue{definition="nightly"}'] == "1.0"
            assert float(metrics['slimfaas_jobs_last_success_timestamp_seconds{definition="nightly"}']) == last / 1000

            assert running.request("POST", "/queues/nightly/resume", via=member).status == 200
            run_to_end(running, member, "Failed")
            database.touch()
            repaired = run_to_end(running, member, "Succeeded")
            until(lambda: received(ops, Id=repaired["Id"], Outcome="Recovered"), "the recovery is reported")
            [failure] = until(lambda: received(ops, Status="Failed"), "the first failure is reported")
            assert (failure["Url"], failure["Output"]) == (f"{PAGE}/{tonight}", "connecting\nno database")
            assert [each["Url"] for each in received(ops, NoSuccessSince=last)] == [PAGE]
            assert status_of(running, member)["LastSuccessTimestamp"] == repaired["FinishTimestamp"]
            changes = running.request("GET", "/changes?job=nightly&kind=Queue", via=member).body
            fields = [(each["Action"], field["To"]) for each in changes for field in each["Fields"]]
            assert fields.count(("Overdue", last)) == fields.count(("Recovered", last + 3000)) == 1
