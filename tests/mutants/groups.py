"""Mutants of groups: they end before their items, or let items start that must wait."""

from tests.mutants.mutant import Mutant

GROUPS = "core/decide/runs/test_groups.py"
CANCELLATION = (f"{GROUPS}::test_cancellation_holds_items_at_once_and_continues_after_a_restart",)

MUTANTS = (
    Mutant(
        "group-ends-while-items-run",
        "projections/runs/group_table.py",
        "bool(self.queued or self.running)",
        "bool(self.queued)",
        (f"{GROUPS}::test_deleted_group_keeps_its_slot_until_its_items_are_gone",),
    ),
    Mutant(
        "cancelled-group-starts-items",
        "projections/runs/groups.py",
        "set_held(state, item, not is_open)",
        "set_held(state, item, False)",
        CANCELLATION,
    ),
    Mutant(
        "snapshot-forgets-cancelled-group",
        "projections/runs/groups.py",
        "each.is_open, each.is_stopping)",
        "each.is_open, False)",
        CANCELLATION,
    ),
)
