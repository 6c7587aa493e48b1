"""Stops of a real process that has exited with 0, and whose background process keeps its attempt open."""

import json

import pytest

from tests.support.nodes import node
from tests.support.processes import alive, until


@pytest.fixture
def lingering(tmp_path):
    """A node, and a run whose program has exited. Its background process has written its id into the file `pid`."""
    script = f"echo billed > $SLIMFAAS_RESULT_FILE; sleep 86400 & echo $! > {tmp_path}/pid"
    jobs = {
        "bill": {"Command": ["sh", "-c", script], "KeepResult": True, "OnSuccess": ["mail"]},
        "mail": {"Command": ["true"]},
    }
    with node(tmp_path / "data", jobs, SlimFaas__LingerSeconds="86400") as served:
        run = served.trigger("bill")
        until(
            lambda: any(
                "program_exit" in json.loads(each.read_text())["object"] for each in tmp_path.rglob("objects/*.json")
            ),
            "it exits",
        )
        served.until_status("mail", served.trigger("mail"), "Succeeded")  # the watch has reported all earlier changes
        yield served, run


@pytest.mark.slow
def test_cancellation_is_refused_and_deletion_keeps_the_outcome(lingering, tmp_path):
    served, run = lingering
    assert served.request("POST", f"/runs/{run}/cancel").status == 409
    assert served.request("DELETE", f"/job/bill/{run}").status == 200
    row = served.get(f"/runs/{run}")
    assert (row["Status"], row["ExitCode"], row["Result"], len(row["FollowUps"])) == ("Succeeded", 0, "billed\n", 1)
    until(lambda: not alive(int((tmp_path / "pid").read_text())), "the background process is killed")
