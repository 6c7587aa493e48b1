"""slimjobs in the guest, installed with the commands at the top of its units."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import uuid
from collections import defaultdict
from collections.abc import Callable
from typing import Any

from tests.e2e.host.support.guest import HANG_SECONDS, PROGRAMS, Guest
from tests.e2e.host.support.image import REPOSITORY
from tests.support import processes

NODE, RUNNER = "slimjobs", "slimjobs-runner"
MIB = 1 << 20

# Shell functions for jobs. Each entry of the ledger is an empty file outside the guest's disk. So none is torn or lost,
# and the job needs no sync, which would also flush what slimjobs has failed to sync.
_FUNCTIONS = """
record() { read -r unique < /proc/sys/kernel/random/uuid; : > /ledger/$SLIMFAAS_JOB_ID.$1.$unique; }
await_release() { until [ -e /ledger/release ]; do sleep 1 & wait $!; done; }
"""
HELD = "echo before; record started; await_release; echo after; record finished"
TAKE = f"python3 -S {PROGRAMS}/take.py"


def job(script: str, **keys: object) -> dict[str, object]:
    """A job that is not retried. Its script may call `record WORD` and `await_release`."""
    return {"Command": ["sh", "-c", _FUNCTIONS + script], "BackoffLimit": 0, "TtlSecondsAfterFinished": 3600, **keys}


def until(probe: Callable[[], Any], description: str) -> Any:
    return processes.until(probe, description, HANG_SECONDS / 2, pause=0.5)


def cgroup_of(unit: str) -> str:
    return f"/sys/fs/cgroup/system.slice/{unit}.service"


def installation_steps(unit: str) -> list[list[str]]:
    """The blocks of commands in a unit's header: the installation, and then the enforcement of limits."""
    text = (REPOSITORY / f"deploy/systemd/{unit}.service").read_text()
    blocks = re.findall(r"(?:^#   .*\n)+", text.replace("|\n#    ", "|"), re.MULTILINE)
    return [re.findall(r"#   (.*)", block) for block in blocks]


def install_package(guest: Guest) -> None:
    """Copy the working tree to /src, and install it."""
    files = "git ls-files -z --cached --others --exclude-standard -- . :!tests :!docs"
    with (guest.shared / "source.tar").open("wb") as archive:
        subprocess.run(["sh", "-c", f"{files} | tar -c --null -T -"], cwd=REPOSITORY, stdout=archive, check=True)
    guest.sh(f"mkdir -p /src; cd /src; tar -xf /shared/source.tar; {installation_steps(NODE)[0][0]}")


class Host:
    """One installation of the units. The package must be installed already."""

    def __init__(self, guest: Guest) -> None:
        self.guest, self.sh = guest, guest.sh
        self._ledger = guest.shared / f"ledger-{uuid.uuid4().hex}"
        self._ledger.mkdir()
        self._ledger.chmod(0o777)
        self.sh(f"ln -sfn /shared/{self._ledger.name} /ledger")

    def install(self, jobs: dict[str, object], *overrides: str, is_enforced: bool = False) -> None:
        """`overrides` are the lines of a drop-in for the unit, after `[Service]`."""
        self.guest.write("/src/jobs.json", json.dumps({"Configurations": jobs}))
        self.guest.write(f"/etc/systemd/system/{NODE}.service.d/override.conf", "\n".join(["[Service]", *overrides]))
        installation, enforcement = installation_steps(NODE)
        self._follow(installation[1:] + (enforcement if is_enforced else []))

    def install_runner(self, *, is_enforced: bool = False) -> None:
        installation, enforcement = installation_steps(RUNNER)
        self._follow(installation + (enforcement if is_enforced else []))

    def enforce_resources(self) -> None:
        self._follow(installation_steps(NODE)[1])

    def _follow(self, commands: list[str]) -> None:
        self.sh(" && ".join(["cd /src", *commands, "sync"]))
        self.until_ready()

    def uninstall(self) -> None:
        self.release()
        self.remove_installation()
        shutil.rmtree(self._ledger)

    def remove_installation(self) -> None:
        """Remove the services, with their files and accounts."""
        self.sh("""
            systemctl stop 'slimjobs*'
            systemctl reset-failed
            rm -rf /etc/systemd/system/{,*.wants/}slimjobs* /etc/slimjobs /var/lib/slimjobs{,-node}
            rm -f /etc/needrestart/conf.d/slimjobs.conf /var/tmp/changes-of-install
            systemctl daemon-reload
            for name in slimjobs slimjobs-node; do
                ! id $name || userdel --force $name
                ! getent group $name || groupdel $name
            done
            journalctl --rotate --vacuum-size=1
        """)

    def is_ready(self) -> bool:
        return self.guest.request("GET", "/ready").status == 200

    def until_ready(self) -> None:
        until(self.is_ready, "the node is ready")

    def reboot(self) -> None:
        self.guest.reboot()
        self.until_ready()

    def cut_power_and_boot(self) -> None:
        self.guest.cut_power()
        self.guest.boot()
        self.until_ready()

    def unit_property(self, name: str, unit: str = NODE) -> str:
        return self.sh(f"systemctl show --value --property={name} {unit}")

    def cgroup_counter(self, file: str, key: str) -> int:
        """A counter of the node's unit, such as `oom_kill` in `memory.events`."""
        return int(dict(map(str.split, self.sh(f"cat {cgroup_of(NODE)}/{file}").splitlines()))[key])

    def journal(self) -> str:
        # A pattern alone is an error while no such unit has ever logged.
        return self.sh(f"journalctl --output=cat --lines=150 --unit={NODE} --unit={RUNNER}")

    def get(self, path: str) -> Any:
        response = self.guest.request("GET", path)
        assert response.status == 200, response
        return json.loads(response.text)

    def trigger(self, name: str) -> str:
        response = self.guest.request("POST", f"/job/{name}")
        assert response.status == 202, response
        return json.loads(response.text)["Id"]

    def start(self, name: str) -> str:
        """Trigger a job, and wait until it has recorded something."""
        run = self.trigger(name)
        until(lambda: self.ledger()[run], f"{name} starts")
        return run

    def ended(self, run: str) -> dict[str, Any]:
        """Wait for the end of a run, and return it."""
        until(lambda: self.get(f"/runs/{run}")["Status"] in ("Succeeded", "Failed"), f"{run} ends")
        return self.get(f"/runs/{run}")

    def outcome(self, run: str) -> tuple[str, ...]:
        """Wait for the end of a run. Returns its status, followed by the reason of each attempt."""
        ended = self.ended(run)
        return ended["Status"], *(attempt["Reason"] for attempt in ended["AttemptList"])

    def output(self, run: str) -> str:
        response = self.guest.request("GET", f"/runs/{run}/logs")
        assert response.status == 200, response
        return response.text

    def output_of(self, name: str) -> str:
        """Run a job, which must succeed."""
        run = self.trigger(name)
        assert self.outcome(run) == ("Succeeded", "Completed"), self.output(run)
        return self.output(run)

    def release(self) -> None:
        """End every `await_release`, now and later."""
        (self._ledger / "release").touch()

    def finish_undisturbed(self, run: str) -> None:
        """Release a run of `HELD`, and assert that it has done its work once, with all its output."""
        self.release()
        assert self.outcome(run) == ("Succeeded", "Completed")
        assert self.ledger()[run] == ["finished", "started"]
        assert self.output(run) == "before\nafter\n"

    def ledger(self) -> defaultdict[str, list[str]]:
        """The words that were recorded for each run, in alphabetical order."""
        words = defaultdict(list)
        for entry in sorted(self._ledger.glob("*.*.*")):
            run, word, _ = entry.name.split(".")
            words[run].append(word)
        return words
