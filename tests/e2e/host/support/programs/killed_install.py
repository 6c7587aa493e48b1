"""Runs slimjobs, and kills it just before the first change that no earlier run has reached.

A change is the rename that completes a file, or a program that changes the machine.
"""

import os
import signal
import sys
from pathlib import Path

from slimjobs.deploy.entry import main

SEEN = Path("/var/tmp/changes-of-install")


def kill_at_new_change(event, arguments):
    if event == "os.rename" and ".pyc" not in str(arguments[1]):
        change = str(arguments[1])
    elif (
        event == "subprocess.Popen" and str(arguments[0]).endswith(("add", "systemctl")) and "show" not in arguments[1]
    ):
        change = " ".join(arguments[1])
    else:
        return
    with SEEN.open("a+") as seen:
        seen.seek(0)
        if change in seen.read().splitlines():
            return
        seen.write(f"{change}\n")
    os.kill(os.getpid(), signal.SIGKILL)


sys.addaudithook(kill_at_new_change)
main()
