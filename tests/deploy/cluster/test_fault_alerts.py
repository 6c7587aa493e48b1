"""A real cluster tells a webhook with `Faults` of a failure once, although its leader dies during the request."""

import json

import pytest

from tests.core.node.notifications.support.receiver import OK, SECRET, receiver
from tests.support.clusters import cluster


def configuration(url):
    dump = {"Command": ["/bin/sh", "-c", "echo connecting; echo no database; exit 3", "hunter2"], "BackoffLimit": 0}
    ops = {"Url": url, "Secret": SECRET, "Faults": True, "OutputLines": 1}
    return json.dumps({"Webhooks": {"ops": ops}, "Configurations": {"dump": dump}})


@pytest.mark.slow
def test_next_leader_delivers_the_same_message(tmp_path):
    with receiver() as ops:
        ops.response = None
        settings = {"SlimFaas__JobsConfiguration": configuration(ops.url), "SlimFaas__PublicUrl": "https://jobs.test/"}
        with cluster(tmp_path, {}, settings) as running:
            run = running.trigger("dump")
            running.until(lambda: ops.requests, "the message is sent")
            running.leader().kill()
            ops.response = OK
            running.until(lambda: "NotificationDelivered" in running.request("GET", "/events").body, "it is recorded")
        first, *others = ops.requests
    assert {each.headers["webhook-id"] for each in others} == {first.headers["webhook-id"]}
    payload = others[-1].verify()
    [fault] = payload["data"]["Began"]
    assert payload == first.verify()
    assert (payload["type"], fault["Kind"], fault["Job"], fault["Id"]) == ("service.faults", "RunFailed", "dump", run)
    assert (fault["ExitCode"], fault["Failures"], fault["Output"]) == (3, 1, "no database")
    assert fault["Url"] == f"https://jobs.test/#/dump/{run}"
    assert b"hunter2" not in first.body
