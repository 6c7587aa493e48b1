"""Stands in for `pip install slimjobs-client`, which needs a package index for its build."""

import shutil

from tests.support.documents import REPOSITORY


def copy_client(directory):
    """Let programs in this directory import `slimjobs_client`."""
    source = REPOSITORY / "deploy/slimjobs/client"
    shutil.copytree(source, directory / "slimjobs_client", ignore=shutil.ignore_patterns("__pycache__"))
