"""The child process of `slimjobs.testing`.

Its arguments are an empty directory, which it removes at its end, and the descriptors of two sockets: one for
`FunctionCall`, and one for `Step`.
"""

import shutil
import socket
import sys
from pathlib import Path

from slimjobs.http.lean_imports import import_web_framework
lazy from slimjobs.deploy.simulation.server import serve_parent


def main(directory: Path, functions: socket.socket, steps: socket.socket) -> None:
    if any(directory.iterdir()):
        sys.exit(f"{directory} is not empty")
    try:
        import_web_framework()
        serve_parent(directory, functions, steps)
    finally:
        shutil.rmtree(directory, ignore_errors=True)


if __name__ == "__main__":
    main(Path(sys.argv[1]), socket.socket(fileno=int(sys.argv[2])), socket.socket(fileno=int(sys.argv[3])))
