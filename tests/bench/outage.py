"""The length of an outage, as callers in another process see it.

They read marks from stdin, and reply to each with the Unix time, in nanoseconds, of the first acknowledgement of a
request that was begun after it. So a late response from a leader that is already dead never counts.
"""

from __future__ import annotations

import os
import subprocess
import time
from collections.abc import Sequence
from signal import Signals
from typing import Final

# A request that was lost with the leader is given up after this time, so that callers soon begin new ones. An etcd put
# would time out only after 7 s. With a timeout of a second, every caller would wait for a lost put, and all outages
# would be whole seconds.
REQUEST_TIMEOUT_SECONDS: Final = 0.1
MAX_SECONDS: Final = 60.0
STEADY_SECONDS: Final = 1.5  # of load before the kill


def outage_seconds(command: Sequence[str], leader_pid: int, how: Signals) -> float:
    """The time from right before the signal to the first acknowledgement after it. The callers start and end here."""
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as callers:
        _after_a_mark(callers)
        time.sleep(STEADY_SECONDS)
        killed_at_ns = time.time_ns()
        os.kill(leader_pid, how)
        os.waitid(os.P_PID, leader_pid, os.WEXITED | os.WSTOPPED | os.WNOWAIT)
        acknowledged_at_ns = _after_a_mark(callers)
        assert callers.stdin is not None
        callers.stdin.close()
        callers.wait()
    return (acknowledged_at_ns - killed_at_ns) / 1e9


def _after_a_mark(callers: subprocess.Popen[bytes]) -> int:
    assert callers.stdin is not None
    assert callers.stdout is not None
    callers.stdin.write(b"mark\n")
    callers.stdin.flush()
    if not (line := callers.stdout.readline()):
        raise TimeoutError(f"for {MAX_SECONDS:.0f} s, no request was acknowledged within {REQUEST_TIMEOUT_SECONDS} s")
    return int(line)
