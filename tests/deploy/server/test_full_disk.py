"""A disk that fills up while a node runs: writes are refused with 507 until there is space, and reads continue.

A limit on the size of files, set for the running process, simulates the full disk. The next segment of the log cannot
be allocated (EFBIG, which storage treats like ENOSPC), while everything else works.
"""

from __future__ import annotations

import resource
from pathlib import Path

import pytest

from slimjobs.client import RequestRefused
from slimjobs.eventlog.storage.space import FIRST_SEGMENT_BYTES
from tests.support.builds import CURRENT
from tests.support.jobs import ENDLESS
from tests.support.nodes import Definitions, Node, configuration, node
from tests.support.ports import free_port
from tests.support.processes import until

DEFINITIONS: Definitions = {"long": {"Command": ENDLESS}, "echo": {"Command": ["/bin/echo"]}}
LARGE_QUEUE = {"SlimFaas__MaxQueuedJobs": "1000000", "SlimFaas__MaxQueuedBytes": "1Gi"}
DISK_FULL = 507
LARGE = {"Environments": [{"name": "FILL", "value": "x" * 100_000}]}
ON_A_FULL_DISK = CURRENT.under("prlimit", f"--fsize={FIRST_SEGMENT_BYTES - 1}:")


def limit_files(running: Node, size: int) -> None:
    resource.prlimit(running.pid, resource.RLIMIT_FSIZE, (size, resource.RLIM_INFINITY))


def fits(running: Node, job: str, body: object) -> bool:
    """Whether a trigger is accepted. The only permitted refusal is for lack of space."""
    try:
        running.client.request("POST", f"/job/{job}", body)
    except RequestRefused as refused:
        if refused.status != DISK_FULL:
            raise
        return False
    return True


def fill(running: Node) -> int:
    """Trigger until the disk is full. Returns how many triggers were accepted."""
    return next(accepted for accepted in range(1000) if not fits(running, "long", LARGE))


def queued(running: Node, job: str) -> int:
    (found,) = (
        each for each in running.client.request("GET", "/jobs/status").body["Definitions"] if each["Name"] == job
    )
    return int(found["Queued"]) + int(found["Occupied"])


@pytest.mark.slow
def test_full_disk_refuses_only_writes(tmp_path: Path) -> None:
    with node(tmp_path, DEFINITIONS, **LARGE_QUEUE) as running:
        first = running.trigger("long")
        running.until_status("long", first, "Running")
        limit_files(running, FIRST_SEGMENT_BYTES - 1)
        accepted = 1 + fill(running)
        assert accepted > 1
        assert queued(running, "long") == accepted
        assert running.row("long", first)["Status"] == "Running"
        for _ in range(3):
            with pytest.raises(RequestRefused, match="507"):
                running.client.request("POST", "/job/long", LARGE)
        assert running.client.request("GET", "/ready").status == 200
        assert "disk is full" in running.client.request("GET", "/jobs/status").body["Problems"][0]
        limit_files(running, resource.RLIM_INFINITY)
        until(lambda: fits(running, "echo", {}), "writes return")
        running.stop()
    with node(tmp_path, DEFINITIONS, **LARGE_QUEUE) as again:
        assert queued(again.ready(), "long") == accepted


@pytest.mark.slow
def test_run_can_be_deleted_on_a_full_disk(tmp_path: Path) -> None:
    with node(tmp_path, DEFINITIONS, **LARGE_QUEUE) as running:
        first = running.trigger("long")
        running.until_status("long", first, "Running")
        limit_files(running, FIRST_SEGMENT_BYTES - 1)
        fill(running)
        assert running.client.request("DELETE", f"/job/long/{first}").status == 200
        with pytest.raises(RequestRefused, match="404"):
            running.client.request("GET", f"/job/long/{first}")
        running.stop()


@pytest.mark.slow
def test_node_starts_on_a_full_disk(tmp_path: Path) -> None:
    with node(tmp_path, DEFINITIONS, **LARGE_QUEUE) as running:
        limit_files(running.ready(), FIRST_SEGMENT_BYTES - 1)
        accepted = fill(running)
        running.kill()
    with node(tmp_path, DEFINITIONS, build=ON_A_FULL_DISK, **LARGE_QUEUE) as again:
        assert queued(again, "long") == accepted
        assert not fits(again, "long", LARGE)
        limit_files(again, resource.RLIM_INFINITY)
        until(lambda: fits(again, "echo", {}), "writes return")


@pytest.mark.slow
def test_first_start_on_a_full_disk_reports_it(tmp_path: Path) -> None:
    with node(tmp_path, DEFINITIONS, build=ON_A_FULL_DISK, SlimFaas__HttpPort=free_port()) as running:
        # A request that is older than the first write could time out before the disk counts as stalled.
        running.until(lambda: b"no writes" in running.try_request("GET", "/ready").content, "the node notices it")
        with pytest.raises(RequestRefused, match="the disk accepts no writes"):
            running.client.request("POST", "/job/long", {})


def defined(running: Node, job: str) -> bool:
    return job in {each["Name"] for each in running.client.request("GET", "/jobs/status").body["Definitions"]}


@pytest.mark.slow
def test_configuration_change_waits_for_space(tmp_path: Path) -> None:
    file, directory = tmp_path / "jobs.json", tmp_path / "data"
    added = {
        "added": {
            "Command": ["/bin/echo"],
            "Environments": [{"name": f"FILL{n}", "value": "x" * 100_000} for n in range(4)],
        }
    }
    file.write_text(configuration({**DEFINITIONS, **added}))
    with node(directory, DEFINITIONS, **LARGE_QUEUE) as running:
        limit_files(running.ready(), FIRST_SEGMENT_BYTES - 1)
        accepted = fill(running)
        running.kill()
    in_file = {
        "SlimFaas__JobsConfiguration": "",
        "SlimFaas__JobsConfigurationFile": str(file),
        "SlimFaas__HttpPort": "0",
    }
    with node(directory, build=ON_A_FULL_DISK, **LARGE_QUEUE, **in_file) as again:
        again.expect_log("the configuration is not active yet")
        assert queued(again, "long") == accepted
        assert not defined(again, "added")
        limit_files(again, resource.RLIM_INFINITY)
        until(lambda: defined(again, "added"), "the new configuration is in force")
        assert fits(again, "added", {})
