"""A cluster that is held at the event level of a release can be backed up and restored."""

import pytest

from tests.compatibility.public_surface import json_lines, open_archive, run_json
from tests.compatibility.releases import RELEASE_OF, Archive

HOLD = {"SlimData__HoldEventLevel": "true"}


def runs_of(node):
    return {run["Id"]: run["Status"] for run in json_lines(node.get("/runs?format=ndjson"))}


@pytest.mark.slow
@pytest.mark.parametrize(("release", "level"), [(each, code.event_level) for code, each in RELEASE_OF.items()], ids=str)
def test_backup_is_restored_without_a_needless_rise_of_the_level(release, level, tmp_path):
    archive, file = Archive(release, "stopped.tar.gz"), tmp_path / "all.backup"
    root, [name] = archive.unpack(tmp_path / "data"), archive.nodes
    with open_archive(archive, root, **HOLD) as cluster:
        before = runs_of(cluster[name])
        assert cluster[name].get("/cluster")["EventLevel"] == level
        run_json("cluster", "backup", file, "--url", cluster[name].url)
    (root / name).rename(tmp_path / "lost")

    result = run_json("cluster", "recover", "--from", file, "--directory", root / name, "--name", name)
    with open_archive(archive, root, **HOLD) as cluster:
        view, after = cluster[name].get("/cluster"), runs_of(cluster[name])
    assert (view["ClusterId"], view["EventLevel"]) == (
        result["cluster"],
        max(level, 2) if result["paused"] else level,
    )
    ended = {run: status for run, status in before.items() if status in {"Succeeded", "Failed"}}
    assert ended
    assert ended.items() <= after.items()
    assert before.keys() <= after.keys()
