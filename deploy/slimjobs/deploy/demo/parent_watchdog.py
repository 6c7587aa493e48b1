"""The main program of each process: runs a `slimjobs` command that ends with its parent, even if that gets SIGKILL.

Its stdin is a pipe whose other end only the parent has. When the pipe closes, the process kills itself with SIGKILL.
Every slimjobs process must survive that, and so nothing is left that could disturb the next start.
"""

from __future__ import annotations

import os
import signal
import sys
import threading

lazy from slimjobs.deploy.cli import main as cli


def main() -> None:
    """Run a command in a directory. Both are on the command line, the directory first."""
    _, directory, *command = sys.argv
    pipe = os.dup(0)
    null = os.open(os.devnull, os.O_RDONLY)
    os.dup2(null, 0)
    os.close(null)
    threading.Thread(target=_die_on_eof, args=(pipe,), daemon=True).start()
    os.chdir(directory)
    sys.argv = ["slimjobs", *command]
    cli.main()


def _die_on_eof(pipe: int) -> None:
    os.read(pipe, 1)
    os.kill(os.getpid(), signal.SIGKILL)


if __name__ == "__main__":
    main()
