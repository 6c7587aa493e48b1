"""Further jobs of the demo, which give the dashboard something to show: a failure, a queue and schedules.

They run after the failover and are no part of its checks.
"""

from __future__ import annotations

import sys
from typing import Final

from slimjobs.deploy.demo.node_client import request

IMPORT, ENCODE, REPORT = "import-orders", "encode-video", "send-report"
CORRUPT_REGION: Final = "west"
REGIONS: Final = ("north", "east", "south", CORRUPT_REGION, "central", "coast", "islands", "online")
VIDEOS: Final = 40

_IMPORT: Final = f"""\
import random, sys, time
print("reading", sys.argv[1])
for line in range(1000, random.randrange(4000, 12000), 1000):
    time.sleep(0.1)
    print(line, "orders imported")
    if {CORRUPT_REGION!r} in sys.argv[1] and line == 3000:
        sys.exit(f"error: {{sys.argv[1]}}, line 3117: expected a price, found 'n/a'")
"""
_ENCODE: Final = """\
import random, sys, time
for percent in range(0, 100, 5):
    print(f"{sys.argv[1]}: {percent} %")
    time.sleep(random.uniform(0.5, 2.5))
print(f"{sys.argv[1]}: done")
"""
_REPORT: Final = "import sys; print('sent the report:', sys.argv[1])"


def _definition(script: str, argument: str, slots: int) -> dict[str, object]:
    return {
        "Command": [sys.executable, "-I", "-S", "-u", "-c", script],
        "Args": [argument],
        "NumberParallelJob": slots,
        "Visibility": "Public",
        "BackoffLimit": 1,
        "TtlSecondsAfterFinished": 3600,
    }


DEFINITIONS: Final = {
    IMPORT: _definition(_IMPORT, "orders-north.csv", 3),
    ENCODE: _definition(_ENCODE, "trailer.mov", 2),
    REPORT: _definition(_REPORT, "status", 1),
}
SCHEDULES: Final = {
    REPORT: [{"Schedule": "* * * * *"}, {"Schedule": "0 6 * * 1-5", "TimeZone": "Europe/Paris", "Args": ["sales"]}]
}


async def start_showcase(url: str) -> None:
    """Trigger imports, one of which fails, and fill the queue of videos up for about ten minutes."""
    queued = len((await request(url, "GET", f"/job/{ENCODE}?status=Queued")).body)
    batch = [{"Name": IMPORT, "Args": [f"orders-{region}.csv"]} for region in REGIONS]
    batch += [{"Name": ENCODE, "Args": [f"episode {number + 1}.mov"]} for number in range(queued, VIDEOS)]
    await request(url, "POST", "/jobs", [*batch, {"Name": REPORT}])
