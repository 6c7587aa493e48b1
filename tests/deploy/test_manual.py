"""The commands of the README and the tutorial work as printed, in a real shell. Only the port is replaced."""

import contextlib
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.documents import blocks
from tests.support.processes import environment, free_ports

pytestmark = pytest.mark.slow


def run_in_shell(script, directory):
    """The script's output. Fails if the script leaves a process behind."""
    [port] = free_ports(1)
    variables = {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "TMPDIR": str(directory),
        "SlimFaas__HttpPort": str(port),
        "SLIMJOBS_URL": f"http://127.0.0.1:{port}",
    }
    with subprocess.Popen(
        ["bash", "-c", script.replace(":5000", f":{port}")],
        cwd=directory,
        env=environment(variables),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        start_new_session=True,
    ) as shell:
        try:
            output, _ = shell.communicate(timeout=120)
            assert shell.returncode == 0, output
            with pytest.raises(ProcessLookupError):
                os.killpg(shell.pid, 0)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
    return output


def test_readme_quick_start_finishes_a_run(tmp_path):
    [block] = blocks("README.md", "sh")
    installation, usage = block.split("\n", 1)
    assert installation.endswith("pip install .")  # needs a package index, so the tests' own installation stands in
    assert "hello Ada\n" in run_in_shell(f"set -e\n{usage}", tmp_path)


def test_tutorial_commands_succeed(tmp_path):
    page = "docs/getting-started.md"
    [configuration] = blocks(page, "jsonc")
    (tmp_path / "jobs.json").write_text(configuration.replace("sleep 5", "sleep 1"))
    commands = re.findall(r"^\$ (.*)$", "".join(blocks(page, "console")), re.M)
    preamble = "export SlimFaas__BackoffSeconds=0\ntrap 'echo \"FAILED: $BASH_COMMAND\"' ERR"
    output = run_in_shell("\n".join([preamble, *commands]), tmp_path)
    assert re.findall("FAILED: (.*)", output) == ["slimjobs check bad.json"], output
    assert "hello Grace\n" in output
    assert "urn:slimjobs:problem:" not in output.replace("urn:slimjobs:problem:invalid", "", 1)
