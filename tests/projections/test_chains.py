"""Which jobs come before and after a job."""

from __future__ import annotations

from msgspec.structs import replace

from slimjobs.projections.definitions.chains import Chains, Link
from tests.core.decide.support.log_builder import FIB, LogBuilder

CHAINS = Chains(
    {
        "imports": replace(FIB, group_of=("b", "a"), on_success=("invoice",), on_failure=("cleanup", "invoice")),
        "invoice": replace(FIB, on_success=("mail",)),
        "cleanup": replace(FIB, on_success=("mail",)),
    }.items()
)


def test_each_job_is_listed_once_and_the_nearest_first():
    assert CHAINS.before("mail") == ["cleanup", "invoice", "imports"]
    assert CHAINS.after("imports") == ["a", "b", "cleanup", "invoice", "mail"]


def test_only_the_selected_links_are_followed():
    assert CHAINS.after("imports", Link.ON_SUCCESS) == ["invoice", "mail"]
    assert CHAINS.children("imports", Link.ON_FAILURE) == ["cleanup", "invoice"]
    assert CHAINS.parents("a", Link.FOLLOW_UP) == []


def test_former_definition_counts_only_on_request_and_may_close_a_cycle():
    builder = LogBuilder()
    builder.configure({"a": replace(FIB, on_success=("b",)), "b": FIB})
    builder.enqueue("a")
    assert builder.state.chains().before("b") == ["a"]
    builder.configure({"a": FIB, "b": replace(FIB, on_success=("a",))})
    assert builder.state.chains().before("b") == []
    assert builder.state.chains(with_former=True).before("b") == ["a", "b"]
