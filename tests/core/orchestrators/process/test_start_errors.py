"""The output of a program that exists, but cannot be started, names the real cause."""

from __future__ import annotations

import os

import pytest
import trio

from slimjobs.core.configuration.document.services import Service
from tests.core.orchestrators.process.support.service_world import serving
from tests.core.orchestrators.process.support.world import make_job, open_world
from tests.support.ports import free_port

SCRIPT = "#!/bin/sh\necho hello\n"
CRLF = SCRIPT.replace("\n", "\r\n").encode()
WINDOWS = "the script has Windows line ends (CRLF); convert them to LF"
NO_SHEBANG = "the file is neither a program for this machine nor a script whose first line is like #!/bin/sh"


def write_program(directory, content, mode=0o755):
    path = directory / "program"
    path.write_bytes(content)
    path.chmod(mode)
    return str(path)


async def failure(directory, command, **options):
    """The reason and the exit code of the attempt, and the last line of its output."""
    async with open_world(directory / "runner") as world:
        ended = await world.run(make_job(command, **options))
        last_line = (await world.output(ended)).decode().splitlines()[-1]
        return ended.attempts[0].reason, ended.attempts[0].exit_code, last_line


CAUSES = {
    "CRLF": (CRLF, 127, WINDOWS),
    "missing interpreter": (b"#! /no/such/python -u\n", 127, "its interpreter /no/such/python does not exist"),
    "unusable interpreter": (b"#!/etc/passwd\n", 126, "its interpreter /etc/passwd is not executable"),
    "UTF-8 mark": (SCRIPT.encode("utf-8-sig"), 126, "the file starts with a byte order mark; save it as plain UTF-8"),
    "UTF-16": (SCRIPT.encode("utf-16"), 126, "the file starts with a byte order mark; save it as plain UTF-8"),
    "no shebang": (b"echo hello\n", 126, NO_SHEBANG),
    "empty shebang": (b"#!\n", 126, NO_SHEBANG),
    "empty file": (b"", 126, NO_SHEBANG),
}


@pytest.mark.slow_after(2)
@pytest.mark.parametrize(("content", "code", "cause"), CAUSES.values(), ids=CAUSES)
async def test_cause_is_named(tmp_path, content, code, cause):
    program = write_program(tmp_path, content)
    assert await failure(tmp_path, program) == ("StartError", code, f"slimjobs: cannot start {program}: {cause}")


async def test_missing_loader_is_named(tmp_path):
    binary = await trio.Path("/bin/true").read_bytes()
    if b"/ld-" not in binary:
        pytest.skip("/bin/true is linked statically")
    *_, line = await failure(tmp_path, write_program(tmp_path, binary.replace(b"/ld-", b"/no-", 1)))
    assert line.endswith(": its dynamic loader does not exist; it was built for another system")


async def test_missing_permission_is_named(tmp_path):
    *_, line = await failure(tmp_path, write_program(tmp_path, SCRIPT.encode(), mode=0o644))
    assert line.endswith(": the file is not executable; it needs chmod +x, and a volume without noexec")


async def test_directory_is_named(tmp_path):
    assert (await failure(tmp_path, "/etc"))[2] == "slimjobs: cannot start /etc: it is a directory"


async def test_program_is_found_in_the_path_of_the_job(tmp_path):
    write_program(tmp_path, CRLF)
    *_, line = await failure(tmp_path, "program", variables={"PATH": f"/nowhere:{tmp_path}"})
    assert line == f"slimjobs: cannot start program: {WINDOWS}"


async def test_program_in_the_working_directory_gets_a_hint(tmp_path, monkeypatch):
    write_program(tmp_path, SCRIPT.encode())
    monkeypatch.chdir(tmp_path)
    *_, line = await failure(tmp_path, "program")
    assert line.endswith(": it is not in PATH; write ./ before the name of a file in the working directory")


@pytest.mark.parametrize("line", ["sh import.sh", "/bin/sh import.sh"])
async def test_command_line_in_one_string_gets_a_hint(tmp_path, line):
    cause = "there is no program of this name; in Command, write each argument as a string of its own"
    assert await failure(tmp_path, line) == ("StartError", 127, f"slimjobs: cannot start {line}: {cause}")


@pytest.mark.parametrize("name", ["no-such-program", "/no/such/program"])
async def test_missing_program_is_missing(tmp_path, name):
    assert (await failure(tmp_path, name))[2] == f"slimjobs: cannot start {name}: {os.strerror(2)}"


@pytest.mark.parametrize("shebang", [b"#!/usr/bin/env sh", b"#!/bin/sh -e"])
async def test_interpreter_that_stumbles_over_crlf_gets_a_hint(tmp_path, shebang):
    program = write_program(tmp_path, shebang + b"\r\necho hello\r\n")
    reason, _, line = await failure(tmp_path, program)
    assert (reason, line) == ("Error", f"slimjobs: {program}: {WINDOWS}")


async def test_script_that_fails_by_itself_gets_no_hint(tmp_path):
    program = write_program(tmp_path, b"#!/bin/sh\necho hello\nexit 127\n")
    assert await failure(tmp_path, program) == ("Error", 127, "hello")


async def test_service_names_the_cause(tmp_path):
    async with serving(tmp_path / "runner", {"web": Service((write_program(tmp_path, CRLF),), free_port())}) as world:
        await world.scale("web", 1)
        await world.wait_for_reason(f"its program cannot be started: {WINDOWS}")
