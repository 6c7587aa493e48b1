"""Mutants of parameters: values that are unchecked, revealed or trusted."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

TESTS: Final = "http/routes/test_job_parameters.py"
SHOWN: Final = "http/test_shown_parameters.py"

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "variable-bypasses-parameter-check",
        "core/decide/overrides/parameters.py",
        "by_variable.get(normalized(variable.name))",
        "by_variable.get(variable.name)",
        (f"{TESTS}::test_every_error_is_at_its_field",),
    ),
    Mutant(
        "parameters-are-shown-to-all",
        "projections/runs/parameters.py",
        "value if may_see(viewer, name, shown) else None",
        "value",
        (f"{TESTS}::test_only_administrators_see_and_search_values",),
    ),
    Mutant(
        "external-callers-see-shown-values",
        "projections/runs/parameters.py",
        "viewer.has_role and name in shown",
        "name in shown",
        (f"{SHOWN}::test_external_callers_neither_see_nor_find_a_value",),
    ),
    Mutant(
        "search-ignores-that-shown-was-removed",
        "core/node/history/queries/text_search.py",
        " WHERE replaced IS NULL",
        "",
        (f"{SHOWN}::test_value_needs_the_key_in_both_definitions",),
    ),
    Mutant(
        "retry-reveals-an-older-value",
        "core/node/history/queries/retries.py",
        "    _keep_hidden(tables, rows.values(), by_seq)\n",
        "",
        (f"{SHOWN}::test_retries_reveal_no_older_value",),
    ),
    Mutant(
        "inherited-parameters-are-trusted",
        "core/decide/runs/follow_ups.py",
        "if parent.declared or not any(",
        "if not parent.declared or not any(",
        (f"{TESTS}::test_follow_up_inherits_what_it_declares_and_is_untrusted",),
    ),
)
