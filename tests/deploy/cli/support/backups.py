"""Reads the schedules of a node and of its backup."""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from slimjobs.core.node.backups.folder import NAME
from tests.support.nodes import Node

REPORT = {"report": {"Command": ["/bin/true"]}}


def schedules(running: Node) -> dict[str, Mapping[str, Any]]:
    result = running.get("/job-schedules/report")
    return {each["Id"]: each for each in result}


def backed_up(folder: Path) -> set[str]:
    file = folder / NAME
    return {each["Id"] for each in json.loads(file.read_bytes())["Schedules"]} if file.exists() else set()


def problems(running: Node) -> list[str]:
    result: list[str] = running.get("/jobs/status")["Problems"]
    return result
