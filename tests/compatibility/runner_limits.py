"""Shows the effect of the runner's three settings, which both `serve` and `runner` take."""

import json

from tests.compatibility.public_surface import run_to_success
from tests.support.jobs import held_command

RUNNER_JOBS = json.dumps(
    {
        "Configurations": {
            "verbose": {"Command": ["seq", "10000"]},
            "retried": {"Command": ["false"], "BackoffLimit": 4},
            "stubborn": {"Command": held_command("trap '' TERM; hold")},
        }
    }
)


def assert_runner_limits(node, held):
    """Expects 1024 bytes of output, and a backoff and a grace period of 0.05 s."""
    output = node.get(f"/job/verbose/{run_to_success(node, 'verbose')}/logs")
    assert (output[:2], output[-6:]) == ("1\n", "10000\n")
    assert len(output) < 2048

    # With the default backoff, the four retries would take 150 s.
    node.until_status("retried", node.trigger("retried"), "Failed")

    # The next run gets the only slot once the deleted one is killed. With the default grace period, that takes 30 s.
    first, second = node.trigger("stubborn", held.argument), node.trigger("stubborn", held.argument)
    held.ready()
    assert node.request("DELETE", f"/job/stubborn/{first}").status in (200, 202)
    run = node.until_status("stubborn", second, "Running")
    assert run["StartTimestamp"] - run["InQueueTimestamp"] < 25_000
