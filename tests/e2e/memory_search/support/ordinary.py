"""One seed of the search for the opposite fault: an idle node refuses a large request that users really send."""

import json
import random

from tests.e2e.memory_search.support.episode import ADMINISTRATOR
from tests.e2e.memory_search.support.shapes import encode
from tests.e2e.support.limit_filling import TIMEOUT_SECONDS
from tests.e2e.support.limited_pods import take_peaks_mib

ROWS = 10_000
DECLARED = {"Parameters": {"EMAIL": {}, "NAME": {}, "PLAN": {}}}
JOBS = {
    "mail": {"Image": "example/job:1", "Command": ["true"], "DependsOn": ["absent"], **DECLARED},
    "all": {"GroupOf": ["mail"], **DECLARED},
}
SETTINGS = {
    "SlimFaas__JobsConfiguration": json.dumps({"Configurations": JOBS}),
    "SlimFaas__TrustedNetworks": f"{ADMINISTRATOR}/32",
    "SlimData__ElectionMilliseconds": "5000",
}


def _row(number):
    return {"Parameters": {"EMAIL": f"user{number}@example.com", "NAME": f"User {number}", "PLAN": "free"}}


REQUESTS = {
    "group of three columns": lambda: ("/job/all", {"Items": [_row(each) for each in range(ROWS)]}),
    "batch": lambda: ("/jobs", [{"Name": "mail", "Args": [f"user{each}@example.com"]} for each in range(ROWS)]),
    "most arguments": lambda: ("/job/mail", {"Args": [f"{each}".ljust(250, "a") for each in range(1000)]}),
}


def run_ordinary(seed, directory, open_cluster):
    """Returns a summary. Raises AssertionError if the request is refused, or a node is killed."""
    chance = random.Random(seed)
    return send_ordinary(chance.choice([*REQUESTS]), chance.choice(("leader", "follower")), directory, open_cluster)


def send_ordinary(name, receiver, directory, open_cluster):
    """Send one of `REQUESTS` to new nodes, as the command line does. A single node is its own follower."""
    target, body = REQUESTS[name]()
    with open_cluster(directory, SETTINGS) as cluster:
        cluster.settle()
        leader = cluster.leader()
        node = next((each for each in cluster if receiver == "follower" and each is not leader), leader)
        response = node.request("POST", target, encode(body), headers={"Idempotency-Key": "a"}, source=ADMINISTRATOR)
        # On a busy machine, the commit can take longer than a request may wait.
        assert response.status in (202, 504), f"{name}, sent to a {receiver}: {response.text}"
        runs = len(body.get("Items", [body])) if isinstance(body, dict) else len(body)

        def count_queued():
            status = node.try_request("GET", "/jobs/status?job=mail&rows=0", source=ADMINISTRATOR)
            return status.status == 200 and status.body["Definitions"][0]["Queued"]

        cluster.until(lambda: count_queued() == runs, f"the {name} is queued", TIMEOUT_SECONDS)
        cluster.settle(TIMEOUT_SECONDS)
        cluster.check()
        return f"{max(take_peaks_mib(cluster)):.0f} MiB with the {name}, sent to a {receiver}"
