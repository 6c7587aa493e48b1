"""The binary is cached by the content of its sources."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.cluster.binary import KUBERNETES, SOURCES, cache_path


@pytest.fixture(autouse=True)
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    return tmp_path / "cache"


def test_cache_key_covers_names_and_contents(tmp_path: Path, cache: Path) -> None:
    sources = tmp_path / "sources"
    shutil.copytree(SOURCES, sources)
    seen = [cache_path(SOURCES)]
    assert cache_path(sources) == seen[0]
    assert seen[0].is_relative_to(cache)
    with (sources / "go.mod").open("a") as file:
        file.write("\n")
    seen.append(cache_path(sources))
    (sources / "main.go").rename(sources / "other.go")
    seen.append(cache_path(sources))
    assert len(set(seen)) == 3


def test_kubernetes_version_matches_go_mod() -> None:
    lines = (SOURCES / "go.mod").read_text().splitlines()
    assert f"\tk8s.io/kubernetes v{KUBERNETES}" in lines
