"""Calls a function in a process whose only network interface is loopback, so that nothing it starts can call home.

The process also has its own mounts and process ids. When it ends, the kernel kills what it has started and removes what
they have mounted. It sees no control groups: a Nomad client would create some, and leave them behind.
"""

from __future__ import annotations

import json
import os
import pkgutil
import socket
import subprocess
import sys
from pathlib import Path
from typing import Any, Final

UNSHARE: Final = ("unshare", "--net", "--mount", "--propagation=private", "--pid", "--mount-proc", "--kill-child")
# The shell stays as process 1, and reaps orphans.
SETUP: Final = 'ip link set lo up && umount --no-mtab --lazy /sys/fs/cgroup && "$@"; exit $?'


def call_isolated(function: str, *arguments: object) -> Any:
    """Call `module:function` there. Its arguments and its result must be JSON."""
    if os.geteuid() != 0:
        raise SystemExit("this benchmark needs root, to create a network namespace")
    call = [sys.executable, "-m", __name__, function, json.dumps(arguments)]
    command = ["setpriv", "--pdeathsig=KILL", *UNSHARE, "sh", "-c", SETUP, "sh", *call]
    process = subprocess.run(command, cwd=Path(__file__).parents[2], stdout=subprocess.PIPE, check=False)
    if process.returncode:
        raise SystemExit(f"{function} failed in its network namespace")
    return json.loads(process.stdout)


def require_loopback_only() -> None:
    """Raise RuntimeError if this process has any other network interface, even one that is down."""
    if others := [name for _, name in socket.if_nameindex() if name != "lo"]:
        raise RuntimeError(f"this needs a network namespace with only loopback, but there is also {', '.join(others)}")


if __name__ == "__main__":
    print(json.dumps(pkgutil.resolve_name(sys.argv[1])(*json.loads(sys.argv[2]))))
