"""What `slimjobs install` of a release wrote keeps working, and this version's `install` takes it over.

The files are moved below a temporary root, and the tests start the units' commands without systemd.
"""

import grp
import os
import re
import shlex
import shutil
import tarfile
import time
from pathlib import Path

import pytest

from tests.compatibility.public_surface import PRODUCT_DEFAULTS, assert_responses, run_to_success
from tests.compatibility.releases import differences, expectations
from tests.core.node.notifications.support.mail_server import mail_server
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.deploy.cli.support.machine import as_root, temporary_machine
from tests.support.clocks import shifted_clock
from tests.support.nodes import Node
from tests.support.ports import free_port

pytestmark = pytest.mark.slow

every_installation = pytest.mark.parametrize(("release", "name", "expected"), expectations("installations"))


@pytest.fixture
def mailbox():
    with mail_server() as started:
        yield started


@pytest.fixture
def machine(release, name, mailbox):
    with temporary_machine() as made:
        # Existing accounts stand for those that the release created. An ordinary user can only use their own group.
        layout, is_root = made.layout, os.geteuid() == 0
        group = layout.group if is_root else grp.getgrgid(os.getegid()).gr_name
        users = {"root": "root", "slimjobs": "nobody", "slimjobs-node": layout.node_user}
        groups = users | {"slimjobs": group}

        release.unpack(name, made.root)
        adapt_texts(made.root, users, groups, mailbox.port)
        with tarfile.open(release.folder / name) as archive:
            for member in archive:
                if is_root:
                    owner, owning_group = owners_of(member)
                    shutil.chown(made.root / member.name, users[owner], groups[owning_group])
                (made.root / member.name).chmod(member.mode)
        yield made


def adapt_texts(root, users, groups, mail_port):
    """Make the units and the settings name this root, these accounts and free ports."""
    replacements = {
        r"/(etc|var/lib|run)/slimjobs": lambda found: f"{root}{found[0]}",
        r"(?m)(?<=^User=).+": lambda found: users[found[0]],
        r"(?m)((?<=^Group=)|(?<=^SupplementaryGroups=)|(?<=--socket-group ))\S+": lambda found: groups[found[0]],
        r"(?<=SlimFaas__HttpPort=)\d+": str(free_port()),
        r"smtp://localhost": f"smtp://localhost:{mail_port}",
    }
    for file in filter(Path.is_file, root.glob("etc/**/*")):
        text = file.read_text()
        for pattern, replacement in replacements.items():
            text = re.sub(pattern, replacement, text)
        file.write_text(text)


def owners_of(member):
    """The user and the group of a released file. The archive of 0.6.0 does not name them."""
    if member.uname:
        return member.uname, member.gname
    if member.name.startswith("var/lib/slimjobs"):
        return "slimjobs", "slimjobs"
    return "root", "slimjobs" if member.name.startswith("etc/slimjobs") else "root"


def assignments(text):
    return dict(word.split("=", 1) for word in shlex.split(text, comments=True))


def process_of(root, unit, clock):
    """The unit's command, with its directories and variables. The working tree stands for its program."""
    directives = dict(re.findall(r"(?m)^(\w+)=(.*)", (root / "etc/systemd/system" / unit).read_text()))
    if runtime := directives.get("RuntimeDirectory"):
        (root / "run" / runtime).mkdir(int(directives["RuntimeDirectoryMode"], 8))
    variables = assignments(directives["Environment"]) | assignments(Path(directives["EnvironmentFile"]).read_text())
    _, *arguments = shlex.split(directives["ExecStart"])
    return Node(PRODUCT_DEFAULTS | variables | clock, *arguments, cwd=directives["WorkingDirectory"])


def assert_units_work(root, mailbox, expected):
    clock = shifted_clock(expected["at"] / 1000 - time.time())
    token = (root / "etc/slimjobs/tokens").read_text().strip().removeprefix("admin:")
    mails = {each["Message-ID"]: each for each in expected["mails"]}

    def received():
        return {
            mail.parsed["Message-ID"]: {key: str(text) for key, text in mail.parsed.items()} for mail in mailbox.mails
        }

    with (
        process_of(root, "slimjobs-runner.service", clock) as runner,
        process_of(root, "slimjobs.service", clock) as node,
    ):
        node.headers["Authorization"] = f"Bearer {token}"
        runner.ready()
        assert_responses(node.ready(), expected["answers"])
        run_to_success(node, expected["new_run_of"])
        node.until(lambda: mails.keys() <= received().keys(), "the pending mails")
        node.stop()
        runner.stop()
    assert differences(mails, received()) == []


@pytest.mark.parametrize(
    ("release", "name", "expected"), expectations("installations", always_in_gate="installed.tar.gz")
)
def test_released_units_work_unchanged(machine, mailbox, expected):
    assert_units_work(machine.root, mailbox, expected)


@as_root
@every_installation
def test_install_keeps_the_released_settings_tokens_jobs_and_data(machine, mailbox, expected):
    def kept_files():
        folders = (machine.root / "etc/slimjobs", machine.root / "var")
        return {
            path: (content, path.owner(), path.group(), path.stat().st_mode)
            for path, content in machine.files().items()
            if any(map(path.is_relative_to, folders))
        }

    before = kept_files()
    checked = slimjobs_in_process("install", "--dry-run")
    assert checked.returncode == 0, checked.stderr
    machine.install()
    assert kept_files() == before
    assert_units_work(machine.root, mailbox, expected)


@as_root
@every_installation
def test_conversion_keeps_the_released_data(machine, mailbox, expected):
    checked = slimjobs_in_process("install", "--dry-run", "--separate-users")
    assert checked.returncode == 0, checked.stderr
    machine.install(None, None, None, True)
    assert not (machine.root / "var/lib/slimjobs/data").exists()
    assert (machine.layout.data / "identity").exists()
    assert_units_work(machine.root, mailbox, expected)
