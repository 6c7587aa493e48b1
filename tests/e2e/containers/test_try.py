"""`slimjobs try` with containers, on an engine that a service uses too."""

import json
import os
import signal

import pytest

from tests.e2e.containers.support.engines import BUSYBOX
from tests.e2e.containers.support.worlds import node_on
from tests.support.nodes import AT_A_TERMINAL, started
from tests.support.processes import alive, descendants, until
from tests.timing import HANG_SECONDS

pytestmark = pytest.mark.release_check


@pytest.mark.parametrize(("ending", "code"), [("exit", 0), ("ctrl-C", 130), ("kill", -9), ("kill the node", 1)])
def test_only_the_own_container_is_removed(engine, held, tmp_path, ending, code):
    script = held.script("trap 'exit 1' TERM; echo $1; hold $1")
    container = {"Mounts": [f"{tmp_path}:/shared"], "Network": "host"}
    jobs = {"work": {"Image": BUSYBOX, "Command": ["sh", "-c", script, "sh"], "Container": container}}
    (file := tmp_path / "jobs.json").write_text(json.dumps({"Configurations": jobs}))
    (scratch := tmp_path / "scratch").mkdir()
    line = [*AT_A_TERMINAL, "try", "--orchestrator", "Docker", str(file), "work", "trial"]
    with node_on(engine, tmp_path / "node", jobs) as service:
        run = service.client.trigger("work", ["service"])
        held.ready("service")
        containers = engine.names()
        with started(line, TMPDIR=str(scratch), **engine.environment) as command:
            held.ready("trial")
            assert command.stdout.readline() == "trial\n"
            [node] = descendants(command.pid)
            if ending == "exit":
                held.release("trial")
            elif ending == "ctrl-C":
                command.send_signal(signal.SIGINT)
            else:
                os.kill(command.pid if ending == "kill" else node, signal.SIGKILL)
            assert command.wait(HANG_SECONDS) == code
            until(lambda: not alive(node), "the temporary node has ended")
            errors = command.stderr.read()
        assert "Traceback" not in errors
        assert (engine.names(), os.listdir(scratch)) == (containers, []), errors
        held.release("service")
        assert service.client.wait(run, HANG_SECONDS).succeeded
        until(engine.has_none, "the service has removed its container")
