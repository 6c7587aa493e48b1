"""A copy of `deploy/compose`, run by Docker Compose on a test's own engine."""

from __future__ import annotations

import json
import shutil
import sys
from pathlib import Path
from typing import Any, Final

from tests.e2e.containers.support.engines import RealEngine
from tests.e2e.support.image import PROJECT_ROOT

COMPOSE: Final = Path(sys.prefix, "compose/bin/docker-compose")


class ComposeProject:
    """The project with further jobs, and further keys for the node's service. Its service `site` is idle after 1 s."""

    def __init__(self, engine: RealEngine, jobs: dict[str, Any], node: dict[str, object] | None = None) -> None:
        self._engine = engine
        self._folder = shutil.copytree(PROJECT_ROOT / "deploy/compose", engine.directory / "deploy/compose")
        (self._folder / "configuration/more.json").write_text(json.dumps({"Configurations": jobs}))
        site = {"labels": {"SlimFaas/TimeoutSecondBeforeSetReplicasMin": "1"}}
        services = {"site": site, "slimfaas": node or {}}
        (self._folder / "compose.override.yaml").write_text(json.dumps({"services": services}))

    def set_proxy(self, url: str) -> None:
        """Let Compose give its containers this HTTP proxy."""
        configuration = {"proxies": {"default": {"httpProxy": url}}}
        Path(self._engine.environment["DOCKER_CONFIG"], "config.json").write_text(json.dumps(configuration))

    def write_env_file(self, **variables: str) -> None:
        (self._folder / ".env").write_text("".join(f"{name}={value}\n" for name, value in variables.items()))

    def compose(self, *arguments: str) -> str:
        socket = str(self._engine.socket)
        return self._engine.run(COMPOSE, f"--project-directory={self._folder}", *arguments, ENGINE_SOCKET=socket)

    def shell(self, script: str) -> str:
        """The output of a script that starts above `deploy`, and whose `docker compose` uses the test's engine."""
        plugins = Path(self._engine.environment["DOCKER_CONFIG"], "cli-plugins")
        if not plugins.exists():
            plugins.symlink_to(COMPOSE.parent)
        command = ("env", f"--chdir={self._engine.directory}", "bash", "-c", f"exec < /dev/null\n{script}")
        return self._engine.run(*command, ENGINE_SOCKET=str(self._engine.socket))

    def in_node(self, *command: str) -> str:
        return self.compose("exec", "-T", "slimfaas", *command)

    def get(self, path: str, token: str = "") -> Any:
        """The response to a request to the published port."""
        header = ("--header", f"Authorization: Bearer {token}") if token else ()
        return json.loads(self._engine.run("busybox", "wget", "-qO-", *header, f"http://127.0.0.1:5000{path}"))
