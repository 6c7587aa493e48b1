"""The memory that notifications add to a node, and how fast a backlog is delivered over HTTPS."""

from __future__ import annotations

import json
import ssl
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

from slimjobs.core.machine.settings import MachineSettings
from tests.bench.table import Row
from tests.core.node.notifications.support.receiver import SECRET, receiver
from tests.eventlog.transport.support.certificates import Authority
from tests.support.nodes import node
from tests.support.processes import memory_mib, until

BACKLOG = MachineSettings().max_pending_notifications


def settled_mib(served):
    """Anonymous and resident memory, once the node has returned its free heap."""
    time.sleep(2.5)
    return [memory_mib(served.pid, field) for field in ("RssAnon", "VmRSS")]


def growth(before, after):
    return f"{after[0] - before[0]:+.1f} MiB anonymous, {after[1] - before[1]:+.1f} resident"


def end_runs(served, count):
    """A job with only an image fails at once, without a process."""
    for _ in range(count):
        last = served.trigger("job")
    served.until_status("job", last, "Failed", 120)


@contextmanager
def notifying(bundle):
    """A node after its first delivery, and what that added. It trusts the system's directory, and this bundle."""
    with tempfile.TemporaryDirectory() as temporary:
        directory = Path(temporary)
        files = Authority(directory).files("localhost")
        file, url, trusted = directory / "jobs.json", directory / "url", directory / "trusted.pem"
        trusted.write_text(files.authority.read_text() + bundle)
        settings = {"SlimFaas__JobsConfigurationFile": str(file), "SlimFaas__JobsConfiguration": ""}
        job = {"Image": "none", "NumberParallelJob": 50}
        file.write_text(json.dumps({"Configurations": {"job": job}}))
        with receiver(files) as ops, node(directory / "data", SSL_CERT_FILE=str(trusted), **settings) as served:
            end_runs(served, 1)
            without = settled_mib(served)
            url.write_text(ops.url)
            webhooks = {"ops": {"UrlFile": str(url), "Secret": SECRET}}
            file.write_text(json.dumps({"Configurations": {"job": job | {"Notify": ["ops"]}}, "Webhooks": webhooks}))
            served.expect_log("new configuration active", times=2)
            end_runs(served, 1)
            until(lambda: ops.requests, "the first notification has arrived")
            yield served, ops, url, growth(without, settled_mib(served))


def main() -> list[Row]:
    with notifying(Path(ssl.get_default_verify_paths().cafile).read_text()) as (*_, with_bundle):
        pass
    with notifying("") as (served, ops, url, with_directory):
        url.write_text("")
        time.sleep(1.5)
        end_runs(served, BACKLOG)
        before = settled_mib(served)
        url.write_text(ops.url)
        until(lambda: len(ops.requests) > 1, "the back-off has ended", 90)
        started = time.monotonic()
        until(lambda: len(ops.requests) > BACKLOG, "the backlog is delivered", 120)
        rate = BACKLOG / (time.monotonic() - started)
        drained = growth(before, settled_mib(served))
    return [
        Row("a webhook and its first request over HTTPS", with_directory, ""),
        Row("the same if the system's whole bundle is loaded", with_bundle, ""),
        Row(f"delivering a backlog of {BACKLOG:,}", f"{rate:,.0f} a second; {drained}", ""),
    ]
