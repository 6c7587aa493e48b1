"""A shared runner behaves like one inside a node: the same tests run again, through a socket."""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path
from types import ModuleType
from typing import Final

import pytest

from tests.core.orchestrators.process import test_attempts, test_crashes, test_objects, test_outputs
from tests.core.orchestrators.shared.support.shared_world import open_shared_world

MODULES: Final = (test_attempts, test_crashes, test_objects, test_outputs)
GIVEN: Final = frozenset({"tmp_path", "monkeypatch"})


def behaviours() -> Iterator[tuple[ModuleType, Callable[..., Awaitable[None]]]]:
    """Every test that uses a runner only through `open_world`, so that `open_shared_world` can replace it."""
    for module in MODULES:
        for name, test in inspect.getmembers(module, inspect.iscoroutinefunction):
            names = test.__code__.co_names
            in_its_own_world = name.startswith("test_") and "open_world" in names and "start_host" not in names
            if in_its_own_world and set(inspect.signature(test).parameters) <= GIVEN:
                yield module, test


def test_every_module_contributes_behaviours() -> None:
    assert {module for module, _ in behaviours()} == set(MODULES)


@pytest.mark.parametrize(
    ("module", "test"), list(behaviours()), ids=lambda each: each.__name__.rpartition(".")[2].removeprefix("test_")
)
async def test_shared_runner_behaves_like_local(
    module: ModuleType, test: Callable[..., Awaitable[None]], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "open_world", open_shared_world)
    given = {"tmp_path": tmp_path, "monkeypatch": monkeypatch}
    await test(**{name: given[name] for name in inspect.signature(test).parameters})
