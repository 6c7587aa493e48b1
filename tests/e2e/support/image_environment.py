"""Lets a process outside a container run what the image runs: its variables, and bytecode from its compiler.

The bytecode is cached in the virtual environment, apart from the ordinary one. Only changed files are compiled again.
"""

import fcntl
import hashlib
import os
import re
import subprocess
import sys
import sysconfig
from functools import cache
from importlib.metadata import distribution
from pathlib import Path

from packaging.requirements import Requirement

import compile_lean
from tests.support.builds import REPOSITORY

UNUSED_BY_NODES = re.compile(r"(kubernetes/(aio|client/api|client/models)|pygments/lexers)/(?!_)|.*/_?tests/")
"""Large parts of libraries, whose compilation would only take time."""


@cache
def image_environment():
    """The variables for such a process."""
    variables = dockerfile_variables()
    del variables["PATH"], variables["SlimData__Directory"]
    compiler = Path(compile_lean.__file__)
    version = hashlib.sha256(compiler.read_bytes() + repr(variables).encode()).hexdigest()[:8]
    directory = Path(sys.prefix, "lean-bytecode", version)
    directory.mkdir(parents=True, exist_ok=True)
    variables["PYTHONPYCACHEPREFIX"] = str(directory)
    with (directory / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        changed = [file for file in _source_files() if not _is_compiled(file, directory)]
        subprocess.run([sys.executable, compiler, *changed], env=os.environ | variables, check=True)
    return variables


def dockerfile_variables():
    final_stage = (REPOSITORY / "deploy/Dockerfile").read_text().rpartition("\nFROM ")[2].replace("\\\n", " ")
    lines = re.findall(r"^ENV (.*)", final_stage, re.M)
    return dict(each.split("=", 1) for line in lines for each in line.split())


def _source_files():
    standard = compile_lean.source_files(Path(sysconfig.get_path("stdlib")))
    yield from (file for file in standard if "site-packages" not in file.parts)
    yield from REPOSITORY.glob("*/slimjobs/**/*.py")
    for name in _dependencies("slimjobs"):
        files = distribution(name).files
        yield from (file.locate() for file in files if file.suffix == ".py" and not UNUSED_BY_NODES.match(str(file)))


@cache
def _dependencies(name):
    """The packages that this one needs, directly or not, without extras."""
    requirements = map(Requirement, distribution(name).requires or ())
    direct = {each.name.lower() for each in requirements if not each.marker or each.marker.evaluate({"extra": ""})}
    return direct.union(*map(_dependencies, direct))


def _is_compiled(file, directory):
    compiled = directory / file.relative_to(file.anchor).with_suffix(f".{sys.implementation.cache_tag}.pyc")
    return compiled.exists() and compiled.read_bytes().startswith(compile_lean.bytecode_header(file.read_bytes()))
