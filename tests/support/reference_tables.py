"""Generates the manual's tables of job keys, routes and commands, from the schema, the OpenAPI document and `--help`.

Each table is the first one below its heading. Its last column, "see", is written by hand in the page, and is kept.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

import click

from slimjobs.core.configuration.schema.descriptions import JOB_KEYS_BY_TOPIC
from slimjobs.core.configuration.schema.document import configuration_schema
from slimjobs.deploy.cli.lazy_command import LazyCommand
from slimjobs.deploy.cli.main import SECTIONS
from slimjobs.http.openapi.document import document

Row = tuple[str, ...]
Tables = Mapping[str, list[Row]]
"""The rows of each table, beginning with its header, by the heading above it."""

TAGS_BY_HEADING: Final = {
    "Runs": ("runs",),
    "Queues": ("queues",),
    "Schedules": ("schedules",),
    "History": ("history",),
    "The service": ("node", "cluster", "archives"),
    "Events": ("events",),
}


def job_key_tables() -> Tables:
    schemas = configuration_schema()["properties"]["Configurations"]["additionalProperties"]["properties"]
    return {
        topic: [("key", "default", "meaning"), *(_key_row(key, schemas[key]) for key in keys)]
        for topic, keys in JOB_KEYS_BY_TOPIC.items()
    }


def _key_row(key: str, schema: Mapping[str, Any]) -> Row:
    default = f"`{json.dumps(schema['default'])}`".replace('"', "") if "default" in schema else ""
    return f"`{key}`", default, schema["description"]


def route_tables() -> Tables:
    paths = json.loads(document())["paths"]
    return {
        heading: [("route", "what it does", "status"), *(row for tag in tags for row in _route_rows(paths, tag))]
        for heading, tags in TAGS_BY_HEADING.items()
    }


def _route_rows(paths: Mapping[str, Any], tag: str) -> Iterator[Row]:
    for path, operations in paths.items():
        for method, operation in operations.items():
            if tag in operation["tags"]:
                successes = (status for status in operation["responses"] if status.startswith("2"))
                yield f"`{method.upper()} {path}`", operation["summary"], ", ".join(successes)


def command_tables() -> Tables:
    return {title: [("command", "what it does"), *map(_command_row, commands)] for title, commands in SECTIONS.items()}


def _command_row(command: LazyCommand) -> Row:
    text = re.sub(r"--[\w-]+", r"`\g<0>`", command.get_short_help_str())
    if isinstance(group := command.load(), click.Group):
        text += f" Subcommands: {', '.join(f'`{name}`' for name in sorted(group.commands))}."
    return f"`{command.name}`", text


TABLES_BY_PAGE: Final[Mapping[str, Callable[[], Tables]]] = {
    "docs/reference/jobs.md": job_key_tables,
    "docs/reference/rest.md": route_tables,
    "docs/reference/command-line.md": command_tables,
}


def replace_tables(text: str, tables: Tables) -> str:
    """The text of a page with these tables in place of its own."""
    links = dict(re.findall(r"^\| (`[^`]+`) \|.*\| (\[[^|]*\)) \|$", text, re.M))
    for heading, (header, *rows) in tables.items():
        old = re.search(rf"^#+ {re.escape(heading)}\n(?:(?![#|]).*\n)*(?P<table>(?:\|.*\n)+)", text, re.M)
        assert old is not None, f"the page needs a table below the heading '{heading}'"
        lines = [_line((*header, "see")), "|---" * (len(header) + 1) + "|\n"]
        lines += [_line((*row, links.get(row[0], ""))) for row in rows]
        text = text[: old.start("table")] + "".join(lines) + text[old.end("table") :]
    return text


def _line(row: Row) -> str:
    cells = (cell.replace("|", r"\|") for cell in row)
    return f"| {' | '.join(cells)} |\n"
