"""The tree at the top of ARCHITECTURE.md fits a screen, and matches the folders."""

from itertools import takewhile

from tests.support.documents import REPOSITORY, blocks

TREE = next(blocks("ARCHITECTURE.md", "")).splitlines()


def folders_in_tree():
    """A line begins with folders. They are inside the last folder that is indented by two spaces less."""
    parent_by_indent = {0: REPOSITORY}
    for line in TREE:
        indent = len(line) - len(line.lstrip())
        for name in takewhile(lambda word: word.endswith("/"), line.split()):
            folder = parent_by_indent[indent] / name
            parent_by_indent[indent + 2] = folder
            yield folder


def test_tree_fits_a_screen():
    assert len(TREE) <= 36
    assert max(map(len, TREE)) <= 120


def test_tree_names_only_existing_folders():
    assert [folder for folder in folders_in_tree() if not folder.is_dir()] == []


def test_tree_names_every_package_directly_below_a_layer():
    layers = ("eventlog", "projections", "core", "http", "deploy")
    packages = {file.parent for layer in layers for file in REPOSITORY.glob(f"{layer}/slimjobs/{layer}/*/__init__.py")}
    assert packages
    assert packages - set(folders_in_tree()) == set()
