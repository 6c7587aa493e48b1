"""Nodes on volumes of 10 MiB: they serve any number of runs, refuse new work in time, and recover by themselves."""

import shutil
import subprocess
import urllib.request
from contextlib import contextmanager

import pytest

from slimjobs.client import RequestRefused
from tests.deploy.cluster.support.machines import NAMES, cluster
from tests.deploy.support.volumes import MIB, VOLUME_BYTES, Volumes, max_bytes, tmpfs
from tests.support.builds import extract_release
from tests.support.nodes import SLIMJOBS, Node, configuration, node
from tests.support.processes import until

pytestmark = pytest.mark.slow

DISK_FULL = 507
LARGE = {"Environments": [{"name": "FILL", "value": "x" * 100_000}]}

both_kinds = pytest.mark.parametrize("volume", [tmpfs, max_bytes])


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    """The command of release 0.1.0."""
    folder = tmp_path_factory.mktemp("release")
    build = extract_release(folder / "tree")
    return ["env", f"PYTHONPATH={build.environment({})['PYTHONPATH']}", *build.command(folder / "imports")]


def definitions(tmp_path):
    """A run of `gated` ends once the file `open` exists."""
    return {
        "quick": {"Command": ["/bin/true"], "NumberParallelJob": 4},
        "gated": {"Command": ["/bin/sh", "-c", f"until [ -e {tmp_path}/open ]; do sleep 0.05; done"]},
        "loud": {
            "Command": ["/bin/sh", "-c", "head -c 2000000 /dev/zero; sleep 0.3; echo last"],
            "NumberParallelJob": 15,
        },
    }


@contextmanager
def serving(tmp_path, volumes, program=SLIMJOBS, **settings):
    given = {
        "SlimData__Directory": str(tmp_path / "data"),
        "SlimFaas__JobsConfiguration": configuration(definitions(tmp_path)),
    }
    with Node(given | volumes.settings | settings, program=(*volumes.prefix, *program)) as running:
        yield running.ready()


def try_trigger(running, job, body=LARGE):
    """The run's id, or None after a 507."""
    try:
        return running.client.request("POST", f"/job/{job}", body).body["Id"]
    except RequestRefused as refused:
        if refused.status != DISK_FULL:
            raise
        return None


def fill(running, job):
    """Triggers until the first 507, and returns the number of accepted runs."""
    return next(accepted for accepted in range(200) if not try_trigger(running, job))


def status(running):
    return running.client.request("GET", "/jobs/status").body


def unfinished(body):
    return sum(each["Queued"] + each["Occupied"] for each in body["Definitions"])


def disk_problems(body):
    return [problem for problem in body["Problems"] if "is full" in problem]


def run_successively(running, count):
    for number in range(count):
        run = try_trigger(running, "quick")
        assert run, f"run {number} was refused with nothing queued"
        running.until_status("quick", run, "Succeeded")


def test_fresh_directory_takes_at_most_2_mib(tmp_path):
    with serving(tmp_path, Volumes()) as running:
        running.until_status("quick", running.trigger("quick"), "Succeeded")
        assert running.stop() == 0
    assert Volumes().used_bytes(tmp_path / "data") <= 2 * MIB


def test_fresh_directory_accepts_batches_of_4_mib(tmp_path):
    batch = [{"Name": "gated", **LARGE}] * 41
    settings = {"SlimFaas__MaxBatchBytes": "4Mi", "SlimFaas__MaxQueuedBytes": "64Mi"}
    with node(tmp_path / "data", definitions(tmp_path), **settings) as running:
        for _ in range(3):
            assert running.client.request("POST", "/jobs", batch).status == 202
        assert unfinished(status(running)) == 3 * len(batch)


@both_kinds
def test_small_volume_serves_successive_runs(tmp_path, volume):
    with volume(tmp_path / "data") as volumes, serving(tmp_path, volumes) as running:
        with volumes.sampling(tmp_path / "data") as sizes:
            run_successively(running, 110)
        assert max(sizes) <= VOLUME_BYTES
        with urllib.request.urlopen(f"{running.url}/metrics") as page:
            limits = [line.split()[1] for line in page if line.startswith(b'slimfaas_jobs_limit{limit="disk"}')]
        assert list(map(float, limits)) == [VOLUME_BYTES]
        assert not disk_problems(status(running))
        assert not running.logged("could not write a snapshot")


@both_kinds
def test_full_queue_is_refused_until_it_drains(tmp_path, volume):
    with volume(tmp_path / "data") as volumes:
        with serving(tmp_path, volumes) as running:
            accepted = fill(running, "gated")
            assert accepted >= 15
            until(lambda: disk_problems(status(running)), "the full disk is listed")
        with serving(tmp_path, volumes) as running:
            assert unfinished(status(running)) == accepted
            (tmp_path / "open").touch()
            until(lambda: not unfinished(status(running)), "the queue drains")
            run_successively(running, 5)
            assert not disk_problems(status(running))
            assert not running.logged("could not write a snapshot")


@both_kinds
def test_output_of_runs_does_not_fill_the_volume(tmp_path, volume):
    with volume(tmp_path / "data") as volumes, serving(tmp_path, volumes) as running:
        with volumes.sampling(tmp_path / "data") as sizes:
            for _ in range(30):
                until(lambda: try_trigger(running, "loud", {}), "a trigger is accepted")
            until(lambda: not unfinished(status(running)), "all runs end")
            run_successively(running, 5)
        assert 4 * MIB < max(sizes) <= VOLUME_BYTES


def test_externally_filled_volume_is_reported(tmp_path):
    with tmpfs(tmp_path / "data") as volumes, serving(tmp_path, volumes) as running:
        ballast = volumes.path(tmp_path / "data") / "ballast"
        with pytest.raises(OSError, match="No space left"):
            ballast.write_bytes(bytes(VOLUME_BYTES))
        fill(running, "quick")
        until(lambda: disk_problems(status(running)), "the full disk is listed")
        ballast.unlink()
        until(lambda: not disk_problems(status(running)), "the problem is gone")
        run_successively(running, 3)


def fill_until_stuck(running):
    """Release 0.1.0 never compacts, so this ends when its only segment is full."""
    accepted = 0
    while run := try_trigger(running, "quick"):
        accepted += 1
        running.until_status("quick", run, "Succeeded")
        if accepted < 60:  # or the runner's files would fill the volume before the log does
            running.client.request("DELETE", f"/job/quick/{run}")
    assert accepted > 65


def test_full_release_directory_recovers(tmp_path, release):
    with tmpfs(tmp_path / "data") as volumes:
        with serving(tmp_path, volumes, release) as old:
            waiting = old.trigger("gated")
            fill_until_stuck(old)
            assert old.stop() == 0
        with serving(tmp_path, volumes, SlimData__HoldEventLevel="true") as running:
            run_successively(running, 25)
            last = running.trigger("gated")
            assert running.stop() == 0
        assert not (volumes.path(tmp_path / "data") / "segment-000000000001.log").exists()
        verify = [*volumes.prefix, *release, "log", "verify", "--directory", str(tmp_path / "data")]
        verified = subprocess.run(verify, capture_output=True, text=True, check=False)
        assert verified.returncode == 0, verified
        with serving(tmp_path, volumes, release) as old:
            assert {waiting, last} <= {row["Id"] for row in old.client.request("GET", "/job/gated").body}
            assert old.stop() == 0
        shutil.copytree(volumes.path(tmp_path / "data"), tmp_path / "copy")
    # The release needs a larger volume to write, since it allocates 8 MiB at a time.
    with serving(tmp_path, Volumes(), release, SlimData__Directory=str(tmp_path / "copy")) as old:
        old.until_status("quick", old.trigger("quick"), "Succeeded")


def test_directory_above_a_new_limit_shrinks_below_it(tmp_path):
    with serving(tmp_path, Volumes()) as running:
        for _ in range(60):
            assert try_trigger(running, "quick")
        until(lambda: not unfinished(status(running)), "all runs end")
        assert running.stop() == 0
    with max_bytes() as volumes:
        assert volumes.used_bytes(tmp_path / "data") > VOLUME_BYTES
        with serving(tmp_path, volumes) as running:
            until(lambda: volumes.used_bytes(tmp_path / "data") <= VOLUME_BYTES, "the directory shrinks")
            until(lambda: try_trigger(running, "quick"), "a trigger is accepted")


@both_kinds
def test_small_volumes_compact_in_a_cluster(tmp_path, volume):
    def trigger(job):
        code, body, _ = nodes.leader().request("POST", f"/job/{job}", LARGE)
        assert code in (202, DISK_FULL, 503), body
        return code == 202

    def leader_status():
        return nodes.leader().request("GET", "/jobs/status")[1]

    with volume(*(tmp_path / name for name in NAMES)) as volumes:
        program = (*volumes.prefix, *SLIMJOBS)
        programs = dict.fromkeys(NAMES, program)
        with cluster(tmp_path, definitions(tmp_path), programs=programs, **volumes.settings) as nodes:
            nodes.until_ready()
            for _ in range(60):
                until(lambda: trigger("quick"), "a trigger is accepted")
            nodes.until_caught_up()
            lagging = nodes.followers()[0]
            lagging.kill()
            for _ in range(50):
                until(lambda: trigger("quick"), "a trigger is accepted")
            until(lambda: not unfinished(leader_status()), "all runs end")
            until(lambda: not trigger("gated"), "the queue fills the disk")

            lagging.start(program)
            nodes.until_ready()
            (tmp_path / "open").touch()
            until(lambda: not unfinished(leader_status()), "the queue drains")
            until(lambda: trigger("quick"), "a trigger is accepted")
            nodes.until_caught_up()
            until(lambda: not disk_problems(leader_status()), "no disk is listed as full")
            for machine in nodes.machines:
                assert volumes.used_bytes(machine.directory) <= VOLUME_BYTES
                assert not machine.logged("the disk accepts no writes")


def test_full_release_cluster_recovers_on_upgrade(tmp_path, release):
    def trigger():
        return nodes.leader().request("POST", "/job/quick", LARGE)[0]

    with tmpfs(*(tmp_path / name for name in NAMES)) as volumes:
        programs = dict.fromkeys(NAMES, (*volumes.prefix, *release))
        with cluster(tmp_path, definitions(tmp_path), programs=programs) as nodes:
            nodes.until_ready()
            until(lambda: trigger() == DISK_FULL, "the log is full", 120)
            for machine in nodes.machines:
                machine.stop()
                machine.start((*volumes.prefix, *SLIMJOBS))
                nodes.until_ready()
            until(lambda: trigger() == 202, "a trigger is accepted", 120)
            first_segments = [volumes.path(each.directory) / "segment-000000000001.log" for each in nodes.machines]
            until(lambda: not any(path.exists() for path in first_segments), "every node has compacted")
