"""A program that runs as the user of the jobs. It reads pairs of a kind and a path, and prints the error of each."""

from __future__ import annotations

import errno
import importlib
import json
import os
import sys

from slimjobs.core.text_files import open_regular


def _error(kind: str, path: str) -> str:
    try:
        if kind == "folder":
            os.chdir(path)
        elif kind == "file":
            open_regular(path).close()
        elif not os.access(path, os.X_OK):
            os.stat(path)
            return os.strerror(errno.EACCES)
    except OSError as error:
        return error.strerror or str(error)
    except ValueError as error:  # a NUL in the path
        return str(error)
    return ""


if __name__ == "__main__":
    importlib.import_module("slimjobs.deploy.server.serve")  # fails if this user cannot read a dependency
    json.dump([_error(kind, path) for kind, path in json.load(sys.stdin)], sys.stdout)
