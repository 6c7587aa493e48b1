"""The child process of `slimjobs.testing`. Its argument is an empty directory, which it removes at its end."""

import shutil
import sys
from pathlib import Path

from slimjobs.http.lean_imports import import_web_framework


def main(directory: Path) -> None:
    if any(directory.iterdir()):
        sys.exit(f"{directory} is not empty")
    try:
        import_web_framework()
        from slimjobs.deploy.simulation.server import serve_parent

        serve_parent(directory)
    finally:
        shutil.rmtree(directory, ignore_errors=True)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
