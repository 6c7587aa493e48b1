"""What `slimjobs install` of a release wrote keeps working, and this version's `install` takes it over.

The files are moved below a temporary root, and the tests start the units' commands without systemd.
"""

import os
import re
import shlex
import shutil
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

pytestmark = [pytest.mark.slow, pytest.mark.parametrize(("release", "name", "expected"), expectations("installations"))]


@pytest.fixture
def mailbox():
    with mail_server() as started:
        yield started


@pytest.fixture
def machine(release, name, mailbox):
    with temporary_machine() as made:
        release.unpack(name, made.root)
        for file in filter(Path.is_file, made.root.glob("etc/**/*")):
            text = re.sub(r"/(etc|var/lib)/slimjobs", rf"{made.root}\g<0>", file.read_text())
            text = re.sub(r"(?<=SlimFaas__HttpPort=)\d+", lambda _: str(free_port()), text)
            file.write_text(text.replace("smtp://localhost", f"smtp://localhost:{mailbox.port}"))
        if os.geteuid() == 0:  # existing accounts stand for those that the release created
            for path in made.root.glob("etc/slimjobs/**/*"):
                shutil.chown(path, group=made.layout.group)
            for path in made.root.glob("var/lib/**/*"):
                shutil.chown(path, "nobody")
        yield made


def assignments(text):
    return dict(word.split("=", 1) for word in shlex.split(text, comments=True))


def process_of(unit, clock):
    """The unit's command, with its directory and variables. The working tree stands for its program."""
    directives = dict(re.findall(r"(?m)^(\w+)=(.*)", unit.read_text()))
    variables = assignments(directives["Environment"]) | assignments(Path(directives["EnvironmentFile"]).read_text())
    _, *arguments = shlex.split(directives["ExecStart"])
    return Node(PRODUCT_DEFAULTS | variables | clock, *arguments, cwd=directives["WorkingDirectory"])


def assert_units_work(root, mailbox, expected):
    units, clock = root / "etc/systemd/system", shifted_clock(expected["at"] / 1000 - time.time())
    token = (root / "etc/slimjobs/tokens").read_text().strip().removeprefix("admin:")
    mails = {each["Message-ID"]: each for each in expected["mails"]}

    def received():
        return {
            mail.parsed["Message-ID"]: {key: str(text) for key, text in mail.parsed.items()} for mail in mailbox.mails
        }

    with (
        process_of(units / "slimjobs-runner.service", clock) as runner,
        process_of(units / "slimjobs.service", clock) as node,
    ):
        node.headers["Authorization"] = f"Bearer {token}"
        runner.ready()
        assert_responses(node.ready(), expected["answers"])
        run_to_success(node, expected["new_run_of"])
        node.until(lambda: mails.keys() <= received().keys(), "the pending mails")
        node.stop()
        runner.stop()
    assert differences(mails, received()) == []


def test_released_units_work_unchanged(machine, mailbox, expected):
    assert_units_work(machine.root, mailbox, expected)


@as_root
def test_install_keeps_the_released_settings_tokens_jobs_and_data(machine, mailbox, expected):
    def kept_files():
        folders = (machine.root / "etc/slimjobs", machine.root / "var")
        return {path: content for path, content in machine.files().items() if any(map(path.is_relative_to, folders))}

    before = kept_files()
    checked = slimjobs_in_process("install", "--dry-run")
    assert checked.returncode == 0, checked.stderr
    machine.install()
    assert kept_files() == before
    assert_units_work(machine.root, mailbox, expected)


@as_root
def test_conversion_keeps_the_released_data(machine, mailbox, expected):
    checked = slimjobs_in_process("install", "--dry-run", "--separate-users")
    assert checked.returncode == 0, checked.stderr
    machine.install(None, None, None, True)
    assert not (machine.root / "var/lib/slimjobs/data").exists()
    machine.layout.socket.parent.mkdir()
    assert_units_work(machine.root, mailbox, expected)
