"""The texts of the two units. A test compares them with those in deploy/systemd, whose comments give the reasons."""

from __future__ import annotations

import math
from pathlib import Path
from typing import Final

from slimjobs.deploy.cli.operations.install.layout import GROUP, NODE, RUNNER, Layout

MARK: Final = "# Written by `slimjobs install`"
"""How our units begin. Later versions recognise them by it."""

NEEDRESTART: Final = rf"""{MARK}. A restart of the runner would end the jobs that are running.
$nrconf{{override_rc}}{{qr(^slimjobs-runner\.service$)}} = 0;
"""

_STOP_MARGIN_SECONDS: Final = 15


def search_path(program: Path) -> str:
    """The `PATH` of the services, which jobs inherit."""
    return f"{program.parent}:/usr/local/bin:/usr/bin:/bin"


def unit_texts(layout: Layout, program: Path, user: str, grace_seconds: float) -> dict[str, str]:
    """The text of each unit, by its name.

    The runner's address is given as a flag, so that no change of the settings can make the node run the jobs itself.
    """

    def text(name: str, description: str, relation: str, arguments: str, final_codes: str) -> str:
        return f"""\
{MARK}, and replaced when that is repeated. Settings are in {layout.settings}.
# For other changes, use: sudo systemctl edit {name}

[Unit]
Description={description}
Wants=network-online.target
After=network-online.target remote-fs.target nss-user-lookup.target time-sync.target
{relation}
StartLimitIntervalSec=0

[Service]
User={user}
SupplementaryGroups={GROUP}
StateDirectory=slimjobs
StateDirectoryMode=0700
WorkingDirectory={layout.state}
Environment=PATH={search_path(program)}
EnvironmentFile={layout.settings}
ExecStart={program} {arguments} --runner unix:{layout.socket}
Delegate=yes
OOMPolicy=continue
KillMode=mixed
TimeoutStopSec={math.ceil(grace_seconds) + _STOP_MARGIN_SECONDS}
Restart=on-failure
RestartSec=5
RestartPreventExitStatus={final_codes}

[Install]
WantedBy=multi-user.target
"""

    return {
        RUNNER: text(RUNNER, "The runner of slimjobs", f"Before={NODE}", "runner --directory runner", "2 4"),
        NODE: text(NODE, "slimjobs, a job service", f"Wants={RUNNER}", f"serve {layout.jobs}", "2 4 5"),
    }
