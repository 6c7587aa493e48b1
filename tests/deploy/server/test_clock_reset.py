"""`slimjobs cluster reset-clock` on a real node, and the commands that read a log whose time goes back."""

import json
import time

import pytest

from tests.support.clocks import seconds_to_midday, shifted_clock
from tests.support.nodes import node, slimjobs

JOBS = {"asleep": {"Command": ["/bin/true"], "DependsOn": ["nobody"]}}


@pytest.mark.slow
def test_reset_clock_keeps_the_log_readable(tmp_path):
    shift = seconds_to_midday()  # the hourly schedule must not fire

    def now_ms():
        return int((time.time() + shift) * 1000)

    def output(*arguments):
        done = slimjobs(*arguments, **shifted_clock(shift))
        assert done.returncode == 0, done.stderr
        return done.stdout

    with node(tmp_path, JOBS, **shifted_clock(shift + 86_400)) as wrong:
        early = wrong.trigger("asleep")
        wrong.client.request("POST", "/job-schedules/asleep", {"Schedule": "0 * * * *"})
        wrong.client.request("POST", "/job-schedules/asleep", {"Schedule": "0 * * * *", "Paused": True})

    with node(tmp_path, JOBS, **shifted_clock(shift)) as running:
        [problem] = running.client.request("GET", "/jobs/status").body["Problems"]
        assert "slimjobs cluster reset-clock" in problem
        assert output("cluster", "reset-clock", "--url", running.url).startswith("the log's time was reset from ")
        again = json.loads(output("cluster", "reset-clock", "--url", running.url, "--json"))
        assert again == {"Reset": False, "From": again["To"], "To": again["To"]}
        assert running.client.request("GET", "/jobs/status").body["Problems"] == []
        schedule, paused = running.client.request("GET", "/job-schedules/asleep").body
        assert schedule["NextExecutionTimestamp"] <= now_ms() + 3_600_000
        assert paused["NextExecutionTimestamp"] == -1
        running.client.request("DELETE", f"/job/asleep/{early}")
        late = running.trigger("asleep")
        running.stop()

    directory = ("--directory", str(tmp_path))
    assert output("log", "verify", *directory).startswith("usable")
    replayed = output("replay", "--at", str(now_ms()), "--job", "asleep", *directory)
    assert late in replayed
    assert early not in replayed
    steps, _comparison = output("explain", f"asleep/{early}", *directory).split("\n\n")
    lines = steps.splitlines()
    words = ("RunEnqueued", "waited", "ClockReset", "RunDeleted")
    assert [word for word, line in zip(words, lines, strict=True) if word in line] == list(words)
    assert "waited -" not in lines[1]
