"""The services that a node declares to its runner: a change is reported, but not a repetition."""

from __future__ import annotations

from slimjobs.core.configuration.document.services import Service
from slimjobs.core.node.declared_services import Declaration


async def test_changed_declaration_cancels_waits() -> None:
    declaration = Declaration({"web": Service(("web",), 8081)})
    with declaration.until_changed() as first:
        declaration.change({"web": Service(("web",), 8081)})
        assert not first.cancel_called
        declaration.change({"web": Service(("web",), 8082)})
        assert first.cancel_called
    with declaration.until_changed() as second:
        assert declaration.services == {"web": Service(("web",), 8082)}
        assert not second.cancel_called
