"""The generator, on a manual of a few pages: what it accepts, and which faults fail the build."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.documents import REPOSITORY

GENERATOR = [Path(sys.prefix, "docs/bin/python"), REPOSITORY / "docs/generator/build.py"]
OPENAPI = {
    "info": {"version": "1", "description": "No routes."},
    "tags": [],
    "paths": {},
    "webhooks": {},
    "components": {"schemas": {}, "responses": {}, "headers": {}, "securitySchemes": {}},
}
GUIDE = """\
# Guide

[Start](../README.md), [here](#500-items-in-a_batch), [again](guide.md#notes-1) and [code](../code/main.py).

## 500 items in `a_batch`

## Notes

## Notes
"""
FILES = {
    "README.md": "# Product\n\nSee [the batch](docs/guide.md#500-items-in-a_batch).\n",
    "docs/README.md": "# Index\n\n## Guides\n\n| page | what it covers |\n|---|---|\n| [Guide](guide.md) | all |\n",
    "docs/guide.md": GUIDE,
    "code/main.py": "# 1 < 2\n",
    "openapi.json": json.dumps(OPENAPI),
}


def build(folder, changes):
    for name, text in (FILES | changes).items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text, encoding="utf-8")
    command = [*GENERATOR, folder, folder / "openapi.json", folder / "site"]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def test_sound_manual_builds_with_the_anchors_of_github(tmp_path):
    result = build(tmp_path, {})
    assert (result.returncode, result.stderr) == (0, "")
    guide = (tmp_path / "site/docs/guide.html").read_text(encoding="utf-8")
    assert 'id="500-items-in-a_batch"' in guide
    assert 'id="notes-1"' in guide
    assert 'href="../_source/code/main.py.html"' in guide
    assert "# 1 &lt; 2" in (tmp_path / "site/_source/code/main.py.html").read_text(encoding="utf-8")


@pytest.mark.parametrize(
    "link",
    ["[page](absent.md)", "[heading](../README.md#absent)", "[heading](#absent)", "![image](absent.png)"],
)
def test_broken_link_fails_the_build(tmp_path, link):
    result = build(tmp_path, {"docs/guide.md": f"{GUIDE}\n{link}\n"})
    assert result.returncode == 1
    (warning,) = result.stderr.splitlines()
    assert "docs/guide.md:11" in warning
    assert "absent" in warning


def test_page_that_the_index_lacks_fails_the_build(tmp_path):
    result = build(tmp_path, {"docs/forgotten.md": "# Forgotten\n"})
    assert result.returncode == 1
    assert "docs/forgotten.md" in result.stderr
