"""Notifications of real nodes: through the death of the leader, and without a credential in anything they emit."""

import json

import pytest

from slimjobs.client import Client
from tests.core.node.notifications.support.receiver import OK, OTHER_SECRET, SECRET, TOKEN, receiver, status
from tests.deploy.cluster.support.problems import problems
from tests.support.builds import patched
from tests.support.clusters import cluster
from tests.support.nodes import STOP_SECONDS, Node, node, slimjobs

VALUE = "value-of-a-variable"
BROKEN = {
    "Command": ["/bin/sh", "-c", "exit 3"],
    "BackoffLimit": 0,
    "NumberParallelJob": 4,
    "Environments": [{"name": "A", "value": VALUE}],
}


@pytest.mark.slow
def test_notifications_survive_the_leader(tmp_path):
    file, secret = tmp_path / "jobs.json", tmp_path / "secret"
    secret.write_text(SECRET)
    settings = {"SlimFaas__JobsConfigurationFile": str(file), "SlimFaas__JobsConfiguration": ""}
    with receiver() as ops:
        ops.response = status(503)
        webhooks = {"ops": {"Url": ops.url, "SecretFile": str(secret)}}
        file.write_text(json.dumps({"Webhooks": webhooks, "Configurations": {"broken": BROKEN | {"Notify": ["ops"]}}}))
        with cluster(tmp_path, {}, settings) as running:
            leader, one, other = running.leader_first()
            runs = {running.trigger("broken", via=one) for _ in range(5)}
            running.until(lambda: "status 503. Pending notifications: 5" in problems(one), "the receiver is listed")
            shown = [problems(other)]
            assert ops.requests[0].verify()["data"]["ExitCode"] == 3
            # Each node reads the file by itself. Only the end of a problem shows that it has the new secret.
            secret.write_text("no secret")
            running.until(
                lambda: all("SecretFile is invalid" in problems(each) for each in running), "all have read it"
            )
            secret.write_text(OTHER_SECRET)
            running.until(
                lambda: not any("cannot be used" in problems(each) for each in running), "all have the new one"
            )

            leader.kill()
            refused = len(ops.requests)
            ops.response = OK
            running.until(
                lambda: all(each.request("GET", "/runs").status == 200 for each in (one, other)), "there is a leader"
            )
            running.until(lambda: "Webhook" not in problems(one), "the receiver has recovered")
            delivered = 'slimfaas_jobs_notifications_total{outcome="Delivered",webhook="ops"} 5.0'
            running.until(lambda: delivered in one.get("/metrics"), "all are delivered")
            assert {each.verify(OTHER_SECRET)["data"]["Id"] for each in ops.requests[refused:]} == runs
            assert len({(each.headers["webhook-id"], each.body) for each in ops.requests}) == 5
            for run in runs:
                last = other.get(f"/runs/{run}")["Events"][-1]
                assert (last["Type"], last["Detail"]) == ("NotificationDelivered", "ops")
            for path in ("/events", "/changes", "/jobs/status", "/metrics"):
                response = running.request("GET", path, via=one)
                assert response.status == 200, response
                shown.append(response.text)
            running.stop()
    shown += [str(member.messages) for member in running]
    shown.append(slimjobs("check", str(file)).stdout)
    stored = [path.read_bytes() for path in tmp_path.glob("node-*/**/*") if path.is_file()]
    for content in (*stored, *map(str.encode, shown)):
        for hidden in (TOKEN, f":{ops.server_port}/", SECRET[6:], OTHER_SECRET[6:]):
            assert hidden.encode() not in content
    assert not any(VALUE.encode() in each.body for each in ops.requests)


@pytest.mark.slow
def test_receiving_job_runs_once_for_each_across_leaders(tmp_path):
    file, inbox = tmp_path / "jobs.json", tmp_path / "inbox"
    inbox.touch()
    send = {"Command": ["/bin/sh", "-c", f"printenv SLIMFAAS_NOTIFICATION >> {inbox}"], "MaxQueuedJobs": 3}
    jobs = {"broken": BROKEN | {"Notify": ["mail"]}, "send": send}
    file.write_text(json.dumps({"Webhooks": {"mail": {"Job": "send"}}, "Configurations": jobs}))
    settings = {"SlimFaas__JobsConfigurationFile": str(file), "SlimFaas__JobsConfiguration": ""}
    with cluster(tmp_path, {}, settings) as running:
        leader, one, _ = running.leader_first()
        client = Client(one.url)
        client.pause_queue("send")
        runs = sorted(client.trigger("broken").id for _ in range(5))
        running.until(lambda: "is full. Pending notifications: 2" in problems(one), "three are delivered")
        leader.kill()
        running.until(lambda: one.request("GET", "/runs").status == 200, "there is a leader")
        client.resume_queue("send")
        running.until(lambda: len(inbox.read_text().splitlines()) >= 5, "all have run")
        assert len(list(client.runs(job="send"))) == 5
    assert sorted(json.loads(line)["data"]["Id"] for line in inbox.read_text().splitlines()) == runs


@pytest.mark.slow
def test_hanging_receiver_delays_nothing(tmp_path):
    file = tmp_path / "jobs.json"
    file.write_text("{}")
    settings = {"SlimFaas__JobsConfigurationFile": str(file), "SlimData__Directory": str(tmp_path / "node")}
    no_timeout = "from slimjobs.core.node.notifications import sender; sender.TIMEOUT_SECONDS *= 1000"
    with receiver() as ops, receiver() as hanging, Node(settings, build=patched(no_timeout)) as served:
        hanging.response = None
        served.ready()
        webhooks = {"ops": {"Url": ops.url}, "hanging": {"Url": hanging.url}, "unset": {"UrlVariable": "UNSET"}}
        job = BROKEN | {"Notify": list(webhooks)}
        file.write_text(json.dumps({"Webhooks": webhooks, "Configurations": {"broken": job}}))
        served.until(lambda: "Webhook 'unset' cannot be used" in problems(served), "the webhooks are loaded")
        served.until(lambda: '"broken"' in served.request("GET", "/jobs/status").text, "the job is declared")
        runs = {served.trigger("broken") for _ in range(10)}
        served.until(lambda: len(ops.requests) == 10, "the healthy receiver has them all")
        assert {each.json["data"]["Id"] for each in ops.requests} == runs
        served.until(lambda: hanging.requests, "the other receiver hangs")
        assert hanging.connections == 1
        assert served.stop_within(STOP_SECONDS) == 0


def test_check_warns_of_unusable_and_unsigned_webhooks(tmp_path):
    webhooks = {"ops": {"UrlFile": str(tmp_path / TOKEN)}, "chat": {"Url": "https://localhost/", "Format": "Slack"}}
    sections = {"Webhooks": webhooks | {"mail": {"Job": "send"}}, "Configurations": {"send": BROKEN}}
    checked = slimjobs("check", "-", "--json", stdin=json.dumps(sections))
    assert json.loads(checked.stdout)["Warnings"] == [
        "the webhook ops cannot be used here: its UrlFile cannot be read: No such file or directory",
        "the webhook ops has no secret, so its requests are not signed",
    ]


@pytest.mark.slow
def test_slack_gets_one_post_a_second(tmp_path):
    with receiver() as chat:
        webhooks = {"chat": {"Url": chat.url, "Format": "Slack"}}
        text = json.dumps({"Webhooks": webhooks, "Configurations": {"broken": BROKEN | {"Notify": ["chat"]}}})
        with node(tmp_path, SlimFaas__JobsConfiguration=text) as served:
            for _ in range(3):
                served.trigger("broken")
            served.until(lambda: len(chat.requests) == 3, "all are posted")
    seconds = [int(each.headers["webhook-timestamp"]) for each in chat.requests]
    assert seconds[0] < seconds[1] < seconds[2]


@pytest.mark.slow
def test_group_and_its_requeued_item_fail_once_and_recover(tmp_path):
    password, repaired = tmp_path / "password", tmp_path / "repaired"
    password.write_text(VALUE)
    notify = ["ops:FirstFailure+Recovered+OutputLines=1"]
    item = {
        "Command": ["/bin/sh", "-c", 'echo "signing in with $PASSWORD"; [ -e "$0" ]', str(repaired)],
        "Environments": [{"name": "PASSWORD", "valueFrom": {"file": str(password)}}],
        "Requeue": {"Times": 1, "DelaySeconds": 1},
        "KeepSucceededOutputBytes": 100,
        "Notify": notify,
    }
    jobs = {"item": item, "imports": {"GroupOf": ["item"], "Notify": notify, "ExpectSuccessSeconds": 1}}
    with receiver() as ops:
        text = json.dumps({"Webhooks": {"ops": {"Url": ops.url}}, "Configurations": jobs})
        with node(tmp_path / "node", SlimFaas__JobsConfiguration=text, SlimFaas__BackoffSeconds="0.01") as served:
            served.until_status("imports", served.trigger("imports"), "Failed")
            served.until(lambda: "Job 'imports' is overdue" in problems(served), "the group is overdue")
            repaired.touch()
            Client(served.url).retry_missing(job="imports")  # a new trigger would leave the failed group missing
            served.until(lambda: len(ops.requests) == 4, "both have recovered")
            sent = {(data["Job"], data["Outcome"]): data for data in (each.json["data"] for each in ops.requests)}
            assert served.get(f"/runs/{sent['item', 'FirstFailure']['Id']}")["RetryOf"]
            assert "JobRecovered" in served.get("/events?job=imports")
    for outcome in ("FirstFailure", "Recovered"):
        assert sent["item", outcome]["Output"].startswith("signing in with ")
    assert sent["imports", "FirstFailure"]["Output"] == sent["item", "FirstFailure"]["Output"]
    assert sent["imports", "Recovered"]["Output"] is None
    assert not any(VALUE.encode() in each.body for each in ops.requests)
