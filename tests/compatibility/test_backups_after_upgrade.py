"""The directory of each release can be backed up and restored right after its upgrade."""

import pytest

from tests.compatibility.public_surface import json_lines, open_archive, run_json
from tests.compatibility.releases import RELEASE_OF, Archive


def runs_of(node):
    return {run["Id"]: run["Status"] for run in json_lines(node.get("/runs?format=ndjson"))}


@pytest.mark.slow
@pytest.mark.parametrize("release", RELEASE_OF.values(), ids=str)
def test_backup_has_the_runs_of_the_release(release, tmp_path):
    archive, file = Archive(release, "stopped.tar.gz"), tmp_path / "all.backup"
    root, [name] = archive.unpack(tmp_path / "data"), archive.nodes
    with open_archive(archive, root) as cluster:
        before = runs_of(cluster[name])
        run_json("cluster", "backup", file, "--url", cluster[name].url)
    (root / name).rename(tmp_path / "lost")

    result = run_json("cluster", "recover", "--from", file, "--directory", root / name, "--name", name)
    with open_archive(archive, root) as cluster:
        view, after = cluster[name].get("/cluster"), runs_of(cluster[name])
    assert view["ClusterId"] == result["cluster"]
    ended = {run: status for run, status in before.items() if status in {"Succeeded", "Failed"}}
    assert ended
    assert ended.items() <= after.items()
    assert before.keys() <= after.keys()
