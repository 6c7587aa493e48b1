"""Mutants of parameters: values that are unchecked, revealed or trusted."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

TESTS: Final = "http/routes/test_job_parameters.py"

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
        "value if viewer.is_admin else None",
        "value",
        (f"{TESTS}::test_only_administrators_see_and_search_values",),
    ),
    Mutant(
        "inherited-parameters-are-trusted",
        "core/decide/runs/follow_ups.py",
        "if not parent.declared and any(",
        "if parent.declared and any(",
        (f"{TESTS}::test_follow_up_inherits_what_it_declares_and_is_untrusted",),
    ),
)
