"""The SQL of the exact filter by parameters. It gives the result of `matches_parameters` without decoding every run.

The definitions are sorted first: which let the viewer see the parameter, and which have the wanted value as default.
The column `triggers.args` then says whether a run gives a value, and rules out nearly all other values. It ignores
case, so the remaining runs are decoded.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache
from typing import Final, NamedTuple

from slimjobs.core.node.history.store.tables import EACH, Tables, Value, json_array
from slimjobs.eventlog.events.cluster import DefinitionDeclared
from slimjobs.eventlog.events.definitions import Definition, ParameterType
from slimjobs.eventlog.events.roles import ADMINISTRATOR, Rights
from slimjobs.projections.history.views import RunFilter
from slimjobs.projections.runs.parameter_filter import is_selected, visibility_error, visible_parameter
from slimjobs.projections.runs.parameters import canonical_text, typed_value
from slimjobs.projections.state import DEFAULT_DEFINITION

_PAGE_DEFINITIONS: Final = 16


class Clause(NamedTuple):
    """A part of a WHERE clause, with the values of its placeholders."""

    sql: str
    values: list[Value]


def has_value(tables: Tables, viewer: Rights, name: str, text: str, *, job: str | None, row: str = "runs") -> Clause:
    """Whether the viewer sees this value in the run with the alias `row`. With `job`, it is a run of that job."""
    by_type: dict[ParameterType, list[int]] = {}
    with_default = []
    for declared, present in _declaring(tables, viewer, name, job):
        if (parameter := visible_parameter(name, declared.definition, present, viewer)) is not None:
            by_type.setdefault(parameter.type, []).append(declared.number)
            if parameter.default == canonical_text(parameter.type, text):
                with_default.append(declared.number)
    clauses, values = [], list[Value]()
    for kind, numbers in by_type.items():
        given = _is_given_value(viewer, name, kind, text)
        clauses.append(
            f"""+{row}.definition IN {EACH} AND coalesce(
            (SELECT {given.sql} FROM triggers WHERE triggers.seq = {row}.seq), {row}.definition IN {EACH})"""
        )
        values += json_array(numbers), *given.values, json_array(with_default)
    return Clause(f"({' OR '.join(clauses) or '0'})", values)


def _is_given_value(viewer: Rights, name: str, kind: ParameterType, text: str) -> Clause:
    """An expression on `triggers`: whether the run gives this value, or NULL if it gives none."""
    assignment, wanted = f"{name.lower()}=", canonical_text(kind, text)
    sql, values = "CASE", list[Value]()
    for mark in ("P", "H"):
        start = mark + assignment
        if mark == "H" and not viewer.is_admin:  # a withheld value
            sql += " WHEN instr(args, ?) THEN 0"
            values.append(start)
            continue
        likely = _may_be(start, kind, wanted)
        sql += f" WHEN instr(args, ?) THEN CASE WHEN {likely.sql} THEN parameter_value(body, ?, ?) = ? ELSE 0 END"
        values += start, *likely.values, name, kind.value, wanted
    return Clause(f"{sql} END", values)


def _may_be(start: str, kind: ParameterType, wanted: str) -> Clause:
    """Whether the text after `start` in `args` may stand for this value. It is stored as it was written.

    Most runs fail a plain search for the value, so that comes first.
    """
    value = typed_value(kind, wanted)
    if isinstance(value, bool):
        return Clause("substr(args, instr(args, ?)) LIKE ?", [start, f"%{wanted}%"])
    if isinstance(value, int):  # CAST reads the leading number. It gives 0 after white space that is not ASCII.
        number = f"CAST(substr(args, instr(args, ?) + {len(start)}) AS INTEGER)"
        return Clause(f"instr(args, ?) AND {number} IN (?, 0)", [str(abs(value)), start, value])
    return Clause("instr(args, ?) AND instr(args || 'P', ?)", [wanted.casefold(), f"{start}{wanted.casefold()}P"])


def has_parameter(tables: Tables, name: str, *, row: str) -> Clause:
    """Whether the definition of the run with the alias `row` declares this parameter."""
    numbers = (declared.number for declared, _ in _declaring(tables, ADMINISTRATOR, name, None))
    return Clause(f"+{row}.definition IN {EACH}", [json_array(numbers)])


def parameter_error(tables: Tables, viewer: Rights, where: RunFilter) -> str:
    """The `visibility_error` for the definitions in the history, including those of removed jobs."""
    is_defined = bool(tables.value("SELECT 1 FROM definitions WHERE name = ? AND replaced IS NULL", (where.job,)))
    definitions = (
        (declared.definition, present)
        for name, _ in where.parameters or ()
        for declared, present in _declaring(tables, viewer, name, where.job)
        if is_selected(declared.name, where.job, viewer, is_job_defined=is_defined)
    )
    return visibility_error(where.parameters or (), definitions, viewer)


def _declaring(
    tables: Tables, viewer: Rights, name: str, job: str | None
) -> Iterator[tuple[DefinitionDeclared, Definition | None]]:
    """The definitions with this parameter, each with its job's present one if that matters to the viewer.

    With `job`, only those that can have accepted a run of it.
    """

    @lru_cache(_PAGE_DEFINITIONS)
    def present_of(definition_name: str) -> Definition | None:
        select = "SELECT body FROM definitions WHERE name = ? AND replaced IS NULL ORDER BY number DESC LIMIT 1"
        return next((each.definition for each in tables.bodies(DefinitionDeclared, select, (definition_name,))), None)

    of_job = "1" if job is None else "name IN (?, ?)"
    names = () if job is None else (job, DEFAULT_DEFINITION)
    select = f"""SELECT body FROM definitions WHERE {of_job} AND number > ? AND instr(args, ?)
        ORDER BY number LIMIT {_PAGE_DEFINITIONS}"""
    after = -1
    while page := tables.bodies(DefinitionDeclared, select, (*names, after, f"P{name.lower()}=")):
        for declared in page:
            after = max(after, declared.number)
            if any(each.name == name for each in declared.definition.parameters):
                yield declared, None if viewer.is_admin else present_of(declared.name)
