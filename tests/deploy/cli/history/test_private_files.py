"""What commands write about private jobs is readable only by its owner, whatever the umask is."""

import os
import stat

import pytest

from tests.support.nodes import node, slimjobs

pytestmark = [pytest.mark.slow, pytest.mark.real_start]  # a forked command would have the umask of the fork server


@pytest.fixture(autouse=True)
def _open_umask():
    previous = os.umask(0o022)
    yield
    os.umask(previous)


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    """A folder with a stopped node's `data` and a `key`, and the id of the node's run."""
    folder = tmp_path_factory.mktemp("private")
    with node(folder / "data", {"pay": {"Command": ["true"]}}) as service:
        run = service.trigger("pay", "account-4711")
        service.until_status("pay", run, "Succeeded")
    succeeds("audit", "keygen", folder / "key")
    return folder, run


def succeeds(*arguments, **settings):
    result = slimjobs(*map(str, arguments), **settings)
    assert result.returncode == 0, result.stderr


def archive(made, destination):
    succeeds("archive", destination, "--key", made[0] / "key", "--directory", made[0] / "data")


def mode_of(path):
    return stat.S_IMODE(path.stat().st_mode)


def test_new_archive_its_index_and_a_proof_are_private(made, tmp_path):
    archive(made, tmp_path / "new/archive")
    succeeds("audit", "prove", tmp_path / "new/archive", made[1], "--output", tmp_path / "proof")
    assert mode_of(tmp_path / "new/archive") == 0o700
    assert mode_of(tmp_path / "new/archive.index") == 0o700
    assert mode_of(tmp_path / "proof") == 0o600


@pytest.mark.parametrize(("before", "after"), [(0o755, 0o700), (0o750, 0o750)])
def test_empty_folder_becomes_private_unless_it_was_prepared_for_a_group(made, tmp_path, before, after):
    (tmp_path / "archive").mkdir(before)
    archive(made, tmp_path / "archive")
    assert mode_of(tmp_path / "archive") == after


def test_archive_that_was_shared_stays_shared(made, tmp_path):
    archive(made, tmp_path / "archive")
    (tmp_path / "archive").chmod(0o755)
    before = set((tmp_path / "archive").rglob("*"))
    with node(made[0] / "data", {"pay": {"Command": ["true"]}}) as service:
        service.until_status("pay", service.trigger("pay"), "Succeeded")
    archive(made, tmp_path / "archive")
    added = set((tmp_path / "archive").rglob("*")) - before
    assert mode_of(tmp_path / "archive") == 0o755
    assert {mode_of(each) for each in added if each.is_file()} == {0o444}


def test_backups_are_private(made, tmp_path):
    with node(made[0] / "data", {"pay": {"Command": ["true"]}}) as service:
        succeeds("cluster", "backup", tmp_path / "full", SLIMJOBS_URL=service.url)
    succeeds("backup", tmp_path / "schedules", "--directory", made[0] / "data")
    succeeds("cluster", "recover", "--from", tmp_path / "full", "--directory", tmp_path / "restored")
    restored = [each for each in (tmp_path / "restored").iterdir() if each.name != "lock"]
    assert {mode_of(each) for each in (tmp_path / "full", tmp_path / "schedules", *restored)} == {0o600}
