"""Mutants of groups: they end before their items, or let items start that must wait."""

from tests.mutants.mutant import Mutant

GROUPS = "core/decide/runs/test_groups.py"
CANCELLATION = (f"{GROUPS}::test_cancellation_holds_items_at_once_and_continues_after_a_restart",)
WORK = "http/routes/test_pieces_of_work.py"
ELSEWHERE = "testing/test_items_done_elsewhere.py"

MUTANTS = (
    Mutant(
        "plain-success-does-an-item-that-is-done",
        "core/node/history/queries/item_work.py",
        "return not self.has_succeeded and self.objection is None",
        "return not self.has_succeeded",
        (f"{ELSEWHERE}::test_each_success_does_another_of_the_equal_items",),
    ),
    Mutant(
        "bulk-retry-repeats-follow-ups-beside-their-parents",
        "core/node/history/queries/chains.py",
        "            yield self.work(link.parent)\n",
        "",
        ("testing/test_repeated_chains.py::test_day_can_be_repeated_again_and_again",),
    ),
    Mutant(
        "group-retry-repeats-repaired-item",
        "core/node/history/queries/group_retries.py",
        "if done is None or (state is not PieceState.DONE and row.seq not in done):",
        "if True:",
        (f"{WORK}::test_group_retry_repeats_only_undone_items[/runs/{{}}/retry]",),
    ),
    Mutant(
        "racing-retry-of-item-goes-unnoticed",
        "core/machine/requests/recent_retries.py",
        "item.retry_of for item in requested.items",
        "item.retry_of for item in ()",
        (f"{WORK}::test_retry_that_races_with_the_selection_is_noticed",),
    ),
    Mutant(
        "bulk-action-ends-items-before-their-group",
        "projections/runs/selection.py",
        "self._groups.add(run)",
        "pass",
        (f"{WORK}::test_bulk_action_stops_the_groups_that_it_selects[cancel-Failed-Cancelled-caller=Internal]",),
    ),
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
