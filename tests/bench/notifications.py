"""The memory that notifications add to a node, and how fast a backlog is delivered over HTTPS."""

from __future__ import annotations

import json
import tempfile
import time
from pathlib import Path

from tests.bench.table import Row
from tests.core.notifications.support.receiver import SECRET, receiver
from tests.deploy.support.nodes import node, until
from tests.eventlog.transport.support.certificates import Authority

RUNS = 4000


def anonymous_mib(served):
    time.sleep(1.5)
    return int(Path(f"/proc/{served.pid}/status").read_text().partition("RssAnon:")[2].split()[0]) / 1024


def end_runs(served, job, count):
    """A job with only an image fails at once, without a process."""
    for _ in range(count):
        last = served.trigger(job)
    served.until_status(job, last, "Failed")


def main() -> list[Row]:
    with tempfile.TemporaryDirectory() as temporary:
        directory = Path(temporary)
        files, file, url = Authority(directory).files("localhost"), directory / "jobs.json", directory / "url"
        settings = {"SlimFaas__JobsConfigurationFile": str(file), "SlimFaas__JobsConfiguration": ""}
        jobs = {"plain": {"Image": "none", "NumberParallelJob": 50}}
        file.write_text(json.dumps({"Configurations": jobs}))
        with receiver(files) as ops, node(directory / "data", SSL_CERT_FILE=str(files.authority), **settings) as served:
            end_runs(served, "plain", 1)
            without = anonymous_mib(served)
            url.write_text(ops.url)
            jobs["plain"]["Notify"] = ["ops"]
            file.write_text(
                json.dumps({"Configurations": jobs, "Webhooks": {"ops": {"UrlFile": str(url), "Secret": SECRET}}})
            )
            until(lambda: len(served.logged("new configuration active")) == 2, "the webhook is configured")
            configured = anonymous_mib(served)
            end_runs(served, "plain", 1)
            until(lambda: ops.requests, "the first notification has arrived")
            first = anonymous_mib(served)

            url.write_text("")
            time.sleep(1.5)
            end_runs(served, "plain", RUNS)
            backlog = anonymous_mib(served)
            url.write_text(ops.url)
            until(lambda: len(ops.requests) > 1, "the back-off has ended", 90)
            started = time.monotonic()
            until(lambda: len(ops.requests) > RUNS, "the backlog is delivered", 120)
            rate = RUNS / (time.monotonic() - started)
            drained = anonymous_mib(served)
    return [
        Row("a configured webhook", f"+{configured - without:.1f} MiB", ""),
        Row("its first request over HTTPS", f"+{first - configured:.1f} MiB", ""),
        Row(f"delivering a backlog of {RUNS:,}", f"{rate:,.0f} a second, +{drained - backlog:.1f} MiB", ""),
    ]
