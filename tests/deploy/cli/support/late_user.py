"""Runs the probe of `slimjobs install`, but becomes its user only after the imports: late_user.py UID GID [GROUP ...]

Other users may be unable to reach the tests' Python or the clone. The kernel still judges each path that is probed.
"""

import importlib
import os
import sys
from pathlib import Path

from slimjobs.deploy.cli.operations.install import probe

if __name__ == "__main__":
    uid, gid, *groups = map(int, sys.argv[1:])
    code = compile(Path(probe.__file__).read_bytes(), probe.__file__, "exec")
    importlib.import_module("slimjobs.deploy.server.serve")
    os.setgroups(groups)
    os.setgid(gid)
    os.setuid(uid)
    exec(code, {"__name__": "__main__"})
