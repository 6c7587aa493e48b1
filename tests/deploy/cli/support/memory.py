"""Runs the command line so that it reports its peak memory."""

from __future__ import annotations

MEASURED = """
import atexit, sys
from slimjobs.deploy.entry import main
atexit.register(lambda: print(open("/proc/self/status").read().split("VmHWM:")[1].split()[0], file=sys.stderr))
main()
"""
GROWTH_MIB = 3
