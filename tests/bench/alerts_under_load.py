"""Whether three nodes with the chart's processor limit keep their leader while they report and make up an outage.

    python -m tests.bench.alerts_under_load [CUSTOMERS [SECONDS]]

Each customer has a daily schedule with `CatchUpSeconds`, and has missed two days. The first customer's runs fail. It
needs root. A leader sends no heartbeat during a turn, so the result includes the most processor time that its main
thread has used between two quick requests.
"""

import json
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from tests.e2e.support.cgroups import MIB, POD_MIB, processor_limit
from tests.e2e.support.image_environment import image_environment
from tests.support.clocks import seconds_to_midday, shifted_clock
from tests.support.clusters import Cluster
from tests.support.mock_server import MockHandler, MockServer

DAYS = 2
MILLICORES = 400
REPORT = {"Command": ["sh", "-c", 'sleep 3; test "$0" != 0'], "BackoffLimit": 0, "CatchUpSeconds": 7 * 86_400}


def main_thread_ms(pid):
    return int(Path(f"/proc/{pid}/task/{pid}/schedstat").read_text().split()[0]) / 1e6


def watch(nodes, seconds):
    leader = nodes.leader()
    first_term = nodes.view()["Term"]
    stalls = []
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        before = main_thread_ms(leader.pid)
        leader.try_request("GET", "/health")
        stalls.append(main_thread_ms(leader.pid) - before)
        time.sleep(0.02)
    stalls.sort()
    print(f"elections in {seconds} s: {nodes.view()['Term'] - first_term}")
    print(
        f"processor time during one request, ms: {stalls[len(stalls) * 99 // 100]:.0f} (p99), {stalls[-1]:.0f} (most)"
    )
    used = next(line for line in leader.get("/metrics").splitlines() if 'limit_used{limit="memory_bytes"}' in line)
    print(f"the leader's memory: {float(used.split()[-1]) / MIB:.1f} MiB")


def main(customers=10_000, seconds=150):
    messages = []

    class Receiver(MockHandler):
        def do_POST(self):
            messages.append(json.loads(self.read_body())["data"])
            self.respond(204)

    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        receiver = stack.enter_context(MockServer(Receiver).running())
        jobs = {"Webhooks": {"ops": {"Url": receiver.url, "Faults": True}}, "Configurations": {"report": REPORT}}
        settings = {
            "SlimFaas__JobsConfiguration": json.dumps(jobs),
            "SlimFaas__MaxSchedulesPerJob": 10_000,
            "SlimFaas__MaxMemoryBytes": f"{POD_MIB}Mi",
            **image_environment(),
        }
        midday = seconds_to_midday()
        nodes = stack.enter_context(Cluster(folder, settings | shifted_clock(midday)))
        nodes.start().ready()
        client = nodes.leader().client
        for number in range(int(customers)):
            client.set_schedule("report", f"customer-{number}", f"{min(number, 1)} 6 * * *", args=[str(number)])
        nodes.stop()

        for each in (*nodes, nodes.runner):
            each.settings |= shifted_clock(midday + DAYS * 86_400)
        nodes.start()
        for each in nodes:
            stack.enter_context(processor_limit(each.pid, MILLICORES))
        nodes.ready()
        watch(nodes, int(seconds))
    for message in messages:
        for each in (*message["Notices"], *message["Began"]):
            print(f"sent: {each['Key']}: {each['Text']}")


if __name__ == "__main__":
    main(*sys.argv[1:])
