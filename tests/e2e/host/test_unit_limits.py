"""Limits on the whole unit, which the node shares with its jobs unless they have a shared runner."""

import json
import re
import time

import pytest

from slimjobs.core.node.memory.budget import MAX_INTERVAL_SECONDS
from tests.e2e.host.support.guest import PROGRAMS
from tests.e2e.host.support.host import HELD, MIB, NODE, TAKE, job, until

IDLE_THREAD_SECONDS = 10  # after which trio ends a thread, and later needs a new one


def memory_metric(host, name):
    metrics = host.guest.request("GET", "/metrics").text
    return float(re.search(rf'^slimfaas_jobs_{name}{{limit="memory_bytes"}} (.+)', metrics, re.MULTILINE)[1])


def test_memory_kill_of_a_job_spares_the_node_and_other_jobs(host):
    host.install({"held": job(HELD), "greedy": job(f"exec {TAKE} memory 400")}, "MemoryMax=256M", "MemorySwapMax=0")
    node, bystander = host.unit_property("MainPID"), host.start("held")
    killed = host.ended(host.trigger("greedy"))
    assert host.cgroup_counter("memory.events", "oom_kill") == 1
    host.finish_undisturbed(bystander)
    assert host.unit_property("MainPID") == node
    assert (killed["Status"], killed["AttemptList"][0]["ExitCode"]) == ("Failed", 137)
    assert "lack of memory" in str(killed["Warnings"])


@pytest.mark.parametrize("limit", ["TasksMax=60", "LimitNPROC=60"])
def test_node_survives_a_job_that_takes_all_tasks(host, limit):
    host.install({"forks": job(f"exec {TAKE} tasks 100"), "other": job("record ran; echo ran")}, limit)
    node, forks = host.unit_property("MainPID"), host.start("forks")
    time.sleep(IDLE_THREAD_SECONDS + 2)
    meanwhile = [host.trigger("other") for _ in range(3)]
    for path in ("/runs", f"/runs/{forks}/logs", "/jobs/status", "/events", "/metrics", "/ready"):
        assert host.guest.request("GET", path).status in (200, 503), path
    host.release()
    assert host.outcome(forks) == ("Succeeded", "Completed")
    for run in meanwhile:
        outcome = host.outcome(run)
        assert outcome == (("Succeeded", "Completed") if host.ledger()[run] else ("Failed", "StartError"))
    assert host.output_of("other") == "ran\n"
    assert host.unit_property("MainPID") == node


def test_node_survives_refused_descriptors(host):
    host.install({"held": job(HELD), "other": job("echo ran")})
    node, run = host.unit_property("MainPID"), host.start("held")
    host.sh(f"prlimit --pid {node} --nofile=3:; : <> /dev/tcp/127.0.0.1/5000")
    host.release()
    until(lambda: "finished" in host.ledger()[run], "the job ends")
    host.sh(f"sleep 3; prlimit --pid {node} --nofile=1024:")
    host.finish_undisturbed(run)
    assert host.output_of("other") == "ran\n"
    assert host.unit_property("MainPID") == node


@pytest.mark.parametrize("is_enforced", [False, True], ids=["plain", "enforced"])
def test_socket_buffers_of_a_job_are_not_memory_of_the_node(host, is_enforced):
    host.install({"sockets": job(f"exec {TAKE} socket_buffers 30")}, "MemoryMax=256M", is_enforced=is_enforced)
    before = memory_metric(host, "limit_used")
    host.start("sockets")
    assert host.cgroup_counter("memory.stat", "sock") >= 30 * MIB
    time.sleep(2 * MAX_INTERVAL_SECONDS)
    assert memory_metric(host, "limit_used") < before + 5 * MIB


@pytest.mark.parametrize("has_separate_runner", [False, True], ids=["own-runner", "separate-runner"])
def test_node_in_76_mib_refuses_work_instead_of_being_killed(host, has_separate_runner):
    limits = ["MemoryMax=76M", "MemorySwapMax=0", "Environment=SlimFaas__MaxQueuedBytes=1Gi"]
    host.install({"waiting": job("true"), "other": job("echo ran")}, *limits)
    if has_separate_runner:
        host.install_runner()
    assert host.guest.request("POST", "/queues/waiting/pause").status == 200
    node = host.unit_property("MainPID")

    load = json.loads(host.sh(f"runuser -u slimjobs python3 {PROGRAMS}/overload.py {node}"))
    assert load["accepted"] >= 100
    assert load["status"] in (429, 503)
    assert "memory" in load["refusal"]
    assert (host.unit_property("MainPID"), host.cgroup_counter("memory.events", "oom_kill")) == (node, 0)

    host.sh(f"systemctl restart {NODE}")
    host.until_ready()
    deleted = host.guest.request("POST", "/runs/delete?job=waiting&status=Queued")
    assert json.loads(deleted.text).get("Count") == load["accepted"], deleted
    assert host.output_of("other") == "ran\n"
    assert (host.unit_property("NRestarts"), host.cgroup_counter("memory.events", "oom_kill")) == ("0", 0)
