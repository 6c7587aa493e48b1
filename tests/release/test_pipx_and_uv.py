"""The manual's commands for pipx and uv install the program, and `slimjobs install` accepts the copy for root.

The commands run without `sudo`, and with temporary folders in place of the home folder, /opt and /usr/local.
"""

import os
import re
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path

import pytest
from uv import find_uv_bin

from slimjobs.core.version import VERSION
from tests.support.documents import REPOSITORY, read
from tests.support.local_python import install_python
from tests.support.ports import free_port
from tests.support.processes import environment

WHEEL = REPOSITORY / "dist" / f"slimjobs-{VERSION}-py3-none-any.whl"
PIPX_OF_DEBIAN_12 = "pipx==1.1.0"
NEXT_VERSION = "99.0.0"

# `slimjobs install --dry-run`, for a machine whose files are below the given folder.
CHECK_INSTALLATION = """
import sys
from pathlib import Path
from slimjobs.deploy.cli.operations.install import command, layout
from slimjobs.deploy.entry import main
root = Path(sys.argv[1])
command.Layout = lambda: layout.Layout(root)
sys.argv[1:] = ["install", "--dry-run", str(root / "jobs.yaml")]
sys.exit(main())
"""


def documented(pattern):
    """The one command in the manual's section that matches."""
    section = read("docs/operations/install.md").split("### Install with pipx or uv\n")[1].split("\n#")[0]
    [command] = re.findall(pattern, section, re.M)
    return command


class Computer:
    """A root folder with uv on its PATH. A new pipx prefers that uv to pip."""

    def __init__(self, root, system_programs):
        self.root = root
        self._tools = root / "tools"
        self._variables = environment({name: None for name in os.environ if name.startswith(("XDG_", "PIPX_"))})
        self._variables |= {
            "HOME": str(root / "user"),
            "PATH": f"{self._tools}/bin:{system_programs}:/usr/bin:/bin",
            "PYTHONPATH": "",
            "UV_PYTHON_DOWNLOADS": "never",
        }
        (root / "user").mkdir(mode=0o700)
        self.run(system_programs / "python3", "-m", "venv", "--without-pip", self._tools)
        (self._tools / "bin/uv").symlink_to(find_uv_bin())

    def run(self, *command, cwd=None):
        options = {"cwd": cwd or self.root, "env": self._variables, "umask": 0o022, "timeout": 600}
        result = subprocess.run(command, capture_output=True, text=True, check=False, **options)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    def provide(self, requirement):
        if requirement != "uv":
            self.run(sys.executable, "-m", "uv", "pip", "install", "--python", self._tools, requirement)

    def install_as_root(self, tool, wheel):
        command = documented(rf"^\$ sudo ({tool.upper()}_.*)")
        self.run("sh", "-c", command.replace("=/", f"={self.root}/"), cwd=wheel.parent)

    def check_installation(self, python):
        (self.root / "run/systemd/system").mkdir(parents=True, exist_ok=True)
        (self.root / "etc/slimjobs").mkdir(parents=True, exist_ok=True)
        (self.root / "etc/slimjobs/settings").write_text(f"SlimFaas__HttpPort={free_port()}\n")
        (self.root / "jobs.yaml").write_text("Configurations: {dump: {Command: [/bin/true]}}\n")
        return self.run(python, "-I", "-c", CHECK_INSTALLATION, self.root)


@pytest.fixture(scope="module")
def system_programs():
    """The folder of a Python that only its owner can change. That of the test run may not be one."""
    with tempfile.TemporaryDirectory() as folder:
        os.chmod(folder, 0o755)
        install_python(Path(folder))
        yield Path(folder, "usr/local/bin").resolve()


@pytest.fixture
def computer(system_programs):
    """Not below `tmp_path`, which the services' users cannot enter."""
    umask = os.umask(0o022)
    try:
        with tempfile.TemporaryDirectory() as folder:
            os.chmod(folder, 0o755)
            yield Computer(Path(folder).resolve(), system_programs)
    finally:
        os.umask(umask)


def next_wheel(folder):
    """A copy of the wheel that has a higher version."""
    wheel = folder / WHEEL.name.replace(VERSION, NEXT_VERSION)
    with zipfile.ZipFile(WHEEL) as source, zipfile.ZipFile(wheel, "w") as target:
        for name in source.namelist():
            content = source.read(name)
            if name.endswith(("/core/version.py", "/METADATA", "/RECORD")):
                content = content.replace(VERSION.encode(), NEXT_VERSION.encode())
            target.writestr(name.replace(VERSION, NEXT_VERSION), content)
    return wheel


@pytest.mark.parametrize("tool", ["pipx", "uv"])
def test_user_gets_the_command_from_a_clone(computer, tool):
    computer.provide(tool)
    computer.run("sh", "-c", documented(rf"`({tool} [^`]*)`"), cwd=REPOSITORY)
    assert computer.run("user/.local/bin/slimjobs", "--version") == f"slimjobs, version {VERSION}\n"


@pytest.mark.skipif(os.geteuid() != 0, reason="the package must belong to root")
@pytest.mark.parametrize("requirement", ["pipx", PIPX_OF_DEBIAN_12, "uv"])
def test_copy_of_root_is_accepted_for_the_services_also_after_an_upgrade(computer, requirement, tmp_path):
    tool = requirement.partition("==")[0]
    program = computer.root / "usr/local/bin/slimjobs"
    computer.provide(requirement)

    for wheel, version in ((WHEEL, VERSION), (next_wheel(tmp_path), NEXT_VERSION)):
        computer.install_as_root(tool, wheel)
        assert computer.run(program, "--version") == f"slimjobs, version {version}\n"

        scripts = program.resolve().parent
        [unused_module] = scripts.parent.glob("lib/*/site-packages/slimjobs/testing/simulation.py")
        assert list(unused_module.parent.glob("__pycache__/simulation.*.pyc")), "the bytecode was not compiled"
        assert unused_module.lstat().st_nlink == 1, "the file is shared with a cache"
        assert "The checks have passed" in computer.check_installation(scripts / "python")
