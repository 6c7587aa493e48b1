"""A program that runs as the user of a service. It reads pairs of a verb and a path, and prints the error of each."""

from __future__ import annotations

import errno
import importlib
import json
import os
import sys
from typing import Final

from slimjobs.core.text_files import open_regular

BITS: Final = {
    "enter": os.X_OK,
    "list": os.R_OK | os.X_OK,
    "read": os.R_OK,
    "write in": os.R_OK | os.W_OK | os.X_OK,
    "execute": os.X_OK,
}
"""The permissions that each verb needs."""


def _error(verb: str, path: str) -> str:
    try:
        if verb == "enter":
            os.chdir(path)
        elif verb == "read":
            open_regular(path).close()
        elif not os.access(path, BITS[verb]):
            os.stat(path)
            return os.strerror(errno.EACCES)
        elif verb == "write in":
            for name in sorted(os.listdir(path)):
                file = os.path.join(path, name)
                if not os.access(file, os.R_OK) and os.path.isfile(file):
                    return f"{name}: {os.strerror(errno.EACCES)}"
    except OSError as error:
        return error.strerror or str(error)
    except ValueError as error:  # a NUL in the path
        return str(error)
    return ""


if __name__ == "__main__":
    importlib.import_module("slimjobs.deploy.server.serve")  # fails if this user cannot read a dependency
    json.dump([_error(verb, path) for verb, path in json.load(sys.stdin)], sys.stdout)
