"""Services of the runner sleep until they are woken, are ready once their port is open, and restart when they die."""

from __future__ import annotations

import os
import signal
import socket
from pathlib import Path

import pytest
import trio

from slimjobs.core.configuration.document.services import Service
from slimjobs.core.orchestrators.process import RunnerSettings, service_manager
from slimjobs.core.ports import Accepted, DefinitionsFound, Missing, ObservedService, Scale, Scaling, ServicesListed
from tests.core.orchestrators.process.support.service_world import (
    gone,
    have_listened,
    is_listening,
    server_service,
    serving,
    started,
)
from tests.core.orchestrators.process.support.world import parent, pid_in, ready
from tests.support.ports import free_port
from tests.support.processes import alive
from tests.timing import until

GONE_9 = "its process ended with exit code 137, and is being restarted"


# Waking and sleeping --------------------------------------------------------------------------------------------------


async def test_declared_service_is_listed_asleep(serving, tmp_path: Path) -> None:
    web = Service(("web",), 8081, replicas_at_start=2, sleep_after_seconds=60)
    async with serving(tmp_path, {"web": web}) as world:
        asleep = await world.asleep()
        assert world.events == [DefinitionsFound(()), ServicesListed((asleep,))]
        assert asleep == ObservedService("web", False, "it is scaled to 0", 0, asleep.version, Scaling(2, 0, 60))


async def test_service_wakes_and_sleeps(serving, tmp_path: Path) -> None:
    web = server_service(tmp_path)
    async with serving(tmp_path / "runner", {"web": web}) as world:
        await world.wake()
        (pid,) = started(tmp_path)
        assert is_listening(web.ready_port)
        assert await world.scale("web", 0) == Accepted()
        assert not (await world.asleep()).ready
        await gone(pid)
        assert world.reported() == [f"nothing answers on port {web.ready_port} yet", "ready", "it is scaled to 0"]
        await world.wake()
        assert len(started(tmp_path)) == 2


async def test_service_is_unready_until_it_listens(held, serving, tmp_path: Path) -> None:
    server = server_service(tmp_path)
    web = Service((*held.command('hold; exec "$@"'), *server.command), server.ready_port)
    async with serving(tmp_path / "runner", {"web": web}) as world:
        await world.scale("web", 1)
        await world.wait_for_reason(f"nothing answers on port {web.ready_port} yet")
        await trio.testing.wait_all_tasks_blocked(0.1)
        assert not world.services["web"].ready
        held.release()
        await world.ready()


async def test_scale_needs_the_latest_version(serving, tmp_path: Path) -> None:
    async with serving(tmp_path / "runner", {"web": server_service(tmp_path)}) as world:
        asleep = await world.asleep()
        assert await world.scale("web", 1, version=asleep.version) == Accepted()
        assert await world.scale("web", 0, version=asleep.version) == Missing()
        awake = await world.ready()
        assert (awake.replicas, awake.version == asleep.version) == (1, False)
        assert await world.discovery.scale(Scale("other", awake.version, 1)) == Missing()


async def test_version_of_former_runner_is_rejected(serving, tmp_path: Path) -> None:
    services = {"web": server_service(tmp_path)}
    async with serving(tmp_path / "runner", services) as world:
        former = await world.asleep()
    async with serving(tmp_path / "runner", services) as world:
        assert await world.scale("web", 1, version=former.version) == Missing()


async def test_wake_waits_for_the_stopping_process(serving, tmp_path: Path) -> None:
    program = """
import os, signal, socket, sys
place = sys.argv[2]
def write(word):
    with open(os.path.join(place, "told"), "a") as told:
        told.write(word + "\\n")
def end(*_):
    while not os.path.exists(os.path.join(place, "go")): signal.sigtimedwait([], 0.01)
    write("ended")
    os._exit(0)
signal.signal(signal.SIGTERM, end)
write("began")
with socket.create_server(("127.0.0.1", int(sys.argv[1]))) as server:
    while True: server.accept()
"""
    async with serving(tmp_path / "runner", {"web": server_service(tmp_path, program=program)}) as world:
        await world.wake()
        await world.scale("web", 0)
        await world.asleep()
        await world.scale("web", 1)
        await world.wait_for(lambda: world.services["web"].replicas == 1)
        assert not world.services["web"].ready
        (tmp_path / "go").touch()
        await world.ready()
        assert (tmp_path / "told").read_text().split() == ["began", "ended", "began"]


async def test_one_listening_replica_is_ready(serving, tmp_path: Path) -> None:
    async with serving(tmp_path / "runner", {"web": server_service(tmp_path)}) as world:
        await world.wake(replicas=2)
        await until(lambda: have_listened(tmp_path) == 2)
        seen = len(world.events)
        os.kill(started(tmp_path)[0], signal.SIGKILL)
        await until(lambda: have_listened(tmp_path) == 3)
        assert set(world.reported(seen)) <= {"ready"}
        await world.scale("web", 1)
        await world.wait_for(lambda: world.services["web"].replicas == 1)
        await until(lambda: sum(map(alive, started(tmp_path))) == 1)
        assert world.services["web"].ready


# What goes wrong ------------------------------------------------------------------------------------------------------


async def test_dead_process_is_replaced(serving, tmp_path: Path) -> None:
    async with serving(tmp_path / "runner", {"web": server_service(tmp_path)}) as world:
        await world.wake()
        seen = len(world.events)
        os.kill(started(tmp_path)[0], signal.SIGKILL)
        await world.wait_for_reason(GONE_9)
        await world.ready()
        assert world.reported(seen) == [GONE_9, "ready"]
        assert [alive(pid) for pid in started(tmp_path)] == [False, True]


async def test_probe_of_a_dead_process_is_ignored(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    watching, seen = trio.Event(), trio.Event()

    async def slow_probe(port: int) -> bool:
        first = not watching.is_set()
        watching.set()
        await seen.wait()
        return first

    monkeypatch.setattr(service_manager, "is_listening", slow_probe)
    async with serving(tmp_path / "runner", {"web": server_service(tmp_path)}) as world:
        await world.scale("web", 1)
        await watching.wait()
        await until(lambda: len(started(tmp_path)) == 1)
        os.kill(started(tmp_path)[0], signal.SIGKILL)
        await world.wait_for_reason(GONE_9)
        seen.set()
        await trio.testing.wait_all_tasks_blocked(0.05)
        assert "ready" not in world.reported()


@pytest.mark.slow
async def test_crash_loop_backs_off_with_one_reason(serving, tmp_path: Path) -> None:
    program = "import os, sys, time\nopen(sys.argv[2] + '/at', 'a').write(f'{time.monotonic()}\\n')\nsys.exit(3)"
    settings = RunnerSettings(backoff_seconds=0.2)
    async with serving(tmp_path / "runner", {"web": server_service(tmp_path, program=program)}, settings) as world:
        await world.scale("web", 1)
        at = tmp_path / "at"
        await until(lambda: at.exists() and len(at.read_text().splitlines()) == 4)
        moments = [float(line) for line in at.read_text().splitlines()]
        assert moments[2] - moments[1] >= 0.2
        assert moments[3] - moments[2] >= 0.4
        assert world.reported()[1:] == ["its process ended with exit code 3, and is being restarted"]


async def test_sleep_resets_the_backoff(serving, tmp_path: Path) -> None:
    program = "import sys\nopen(sys.argv[2] + '/at', 'a').write('once\\n')"
    settings = RunnerSettings(backoff_seconds=600)
    async with serving(tmp_path / "runner", {"web": server_service(tmp_path, program=program)}, settings) as world:
        at = tmp_path / "at"
        await world.scale("web", 1)
        await until(lambda: at.exists() and len(at.read_text().splitlines()) == 2)
        await world.wait_for_reason("its process ended with exit code 0, and is being restarted")
        await world.scale("web", 0)
        await world.asleep()
        await world.scale("web", 1)
        await until(lambda: len(at.read_text().splitlines()) == 4)


@pytest.mark.parametrize(
    ("program", "reason"),
    [
        ("no-such-program", "No such file or directory"),
        ("/etc/passwd", "the file is not executable; it needs chmod +x, and a volume without noexec"),
    ],
)
async def test_start_error_is_the_reason(tmp_path: Path, program: str, reason: str) -> None:
    async with serving(tmp_path, {"web": Service((program,), free_port())}) as world:
        await world.scale("web", 1)
        await world.wait_for_reason(f"its program cannot be started: {reason}")


async def test_taken_port_blocks_the_start(serving, tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", free_port())) as other_listener:
        port = other_listener.getsockname()[1]
        async with serving(tmp_path / "runner", {"web": server_service(tmp_path, port)}) as world:
            await world.scale("web", 1)
            await world.wait_for_reason(f"port {port} is taken by another process")
            assert started(tmp_path) == []
            other_listener.close()
            await world.ready()
            assert "ready" not in world.reported()[:-1]


async def test_killed_keeper_kills_all_descendants(serving, tmp_path: Path) -> None:
    stray = f"(setsid sh -c 'echo $$ > {tmp_path}/new; mv {tmp_path}/new {tmp_path}/stray; exec sleep 600' &);"
    script = f"{stray} echo $$ > {tmp_path}/pid; exec sleep 600"
    async with serving(tmp_path / "runner", {"web": Service(("sh", "-c", script), free_port())}) as world:
        await world.scale("web", 1)
        pid, escaped = await pid_in(tmp_path / "pid"), await pid_in(tmp_path / "stray")
        keeper = parent(pid)
        os.kill(parent(keeper), signal.SIGKILL)  # or the guard would kill what is left
        os.kill(keeper, signal.SIGKILL)
        await world.wait_for_reason("its process was killed together with its guard, and is being restarted")
        await gone(pid, escaped)


# What is declared -----------------------------------------------------------------------------------------------------


async def test_undeclared_service_is_stopped(serving, tmp_path: Path) -> None:
    web, other = server_service(tmp_path), Service(("other",), 8082)
    async with serving(tmp_path / "runner", {"web": web, "other": other}) as world:
        await world.wake()
        (pid,) = started(tmp_path)
        world.declaration.change({"other": other})
        await world.wait_for(lambda: world.services.keys() == {"other"})
        await gone(pid)
        world.declaration.change({"web": web, "other": other})
        assert (await world.asleep()).version != ""
        assert len(started(tmp_path)) == 1


async def test_changed_command_restarts_the_service(serving, tmp_path: Path) -> None:
    (tmp_path / "old").mkdir()
    (tmp_path / "new").mkdir()
    port = free_port()
    async with serving(tmp_path / "runner", {"web": server_service(tmp_path / "old", port)}) as world:
        former = await world.wake()
        (old,) = started(tmp_path / "old")
        world.declaration.change({"web": server_service(tmp_path / "new", port)})
        await world.wait_for_reason(f"nothing answers on port {port} yet")
        await world.ready()
        assert not alive(old)
        assert len(started(tmp_path / "new")) == 1
        assert world.services["web"].version != former.version


async def test_new_sleep_time_keeps_the_process(serving, tmp_path: Path) -> None:
    web = server_service(tmp_path)
    async with serving(tmp_path / "runner", {"web": web}) as world:
        former = await world.wake()
        world.declaration.change({"web": Service(web.command, web.ready_port, sleep_after_seconds=7)})
        await world.wait_for(lambda: world.services["web"].scaling == Scaling(1, 0, 7))
        assert world.services["web"].ready
        assert world.services["web"].version != former.version
        assert [alive(pid) for pid in started(tmp_path)] == [True]


async def test_same_declaration_changes_nothing(serving, tmp_path: Path) -> None:
    web = server_service(tmp_path)
    async with serving(tmp_path / "runner", {"web": web}) as world:
        former = await world.wake()
        watch = world.runner.watch_services()
        assert await watch.next({"web": web}) == DefinitionsFound(())
        assert await watch.next({"web": web}) == ServicesListed((former,))
        assert world.services["web"] == former


# What a process is given, and its end ---------------------------------------------------------------------------------


async def test_service_has_minimal_env_and_bounded_output(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SECRET_OF_THE_NODE", "x")
    script = f"env > {tmp_path}/env; yes | head -c 1000000; echo $$ > {tmp_path}/pid; exec sleep 600"
    settings = RunnerSettings(max_output_bytes=10_000)
    async with serving(
        tmp_path / "runner", {"web": Service(("/bin/sh", "-c", script), free_port())}, settings
    ) as world:
        await world.scale("web", 1)
        await pid_in(tmp_path / "pid")
        names = {line.partition("=")[0] for line in (tmp_path / "env").read_text().splitlines()}
        assert names - {"PWD", "OLDPWD", "SHLVL", "_"} == {"PATH", "HOME", "SLIMFAAS_SERVICE_OUTPUT"}
        kept = tmp_path / "runner" / "services" / "web.0.output"
        assert kept.stat().st_size < 11_000


async def test_shutdown_allows_the_grace_period(held, serving, tmp_path: Path) -> None:
    script = held.script(f'trap "echo bye > {tmp_path}/bye; exit 0" TERM; hold')
    async with serving(tmp_path / "runner", {"web": Service(("sh", "-c", script), free_port())}) as world:
        await world.scale("web", 1)
        pid = await ready(held)
    assert (tmp_path / "bye").exists()
    assert not alive(pid)


async def test_shutdown_kills_services_that_ignore_sigterm(held, serving, tmp_path: Path) -> None:
    script = held.script('trap "" TERM; hold')
    services = {"web": Service(("sh", "-c", script), free_port())}
    async with serving(tmp_path / "runner", services, RunnerSettings(grace_seconds=0.1)) as world:
        await world.scale("web", 1)
        pid = await ready(held)
        began = trio.current_time()
    assert trio.current_time() - began >= 0.1
    await until(lambda: not alive(pid))
