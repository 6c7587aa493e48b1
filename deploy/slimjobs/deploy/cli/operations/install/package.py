"""The copy of slimjobs that is running, which the services will run too."""

from __future__ import annotations

import stat
import sys
import sysconfig
from pathlib import Path
from typing import Final, NamedTuple, Self

import slimjobs
from slimjobs.deploy.cli.operations.install.root_files import walk

REINSTALL: Final = "as root and with umask 022, install it into a virtual environment such as /opt/slimjobs"


class Package(NamedTuple):
    """`folders` have all code that the services can import."""

    program: Path
    interpreter: Path
    folders: tuple[Path, ...]

    @classmethod
    def running(cls) -> Self:
        """The package of this process."""
        folders = [*(sysconfig.get_path(name) for name in ("stdlib", "purelib", "platlib")), *slimjobs.__path__]
        if sys.prefix != sys.base_prefix:
            folders.append(sys.prefix)
        folders += filter(None, sys.path[1:])  # the first is the folder of the program, which may be all of /usr/bin
        program = Path(sysconfig.get_path("scripts"), "slimjobs")
        return cls(program, Path(sys.executable), tuple(Path(each).absolute() for each in dict.fromkeys(folders)))

    def changed_at(self) -> float:
        """When a file was last installed. Python writes its caches at any time, so they do not count."""
        files = (status for path, status in walk(self.folders) if status is not None and path.suffix != ".pyc")
        return max((each.st_ctime for each in files if stat.S_ISREG(each.st_mode)), default=0)
