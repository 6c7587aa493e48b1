"""The texts of the two units. A test compares them with those in deploy/systemd, whose comments give the reasons.

The runner's address is given as a flag, so that no change of the settings can make the node run the jobs itself.
"""

from __future__ import annotations

import json
import math
from pathlib import Path
from typing import Final

from slimjobs.core.configuration.settings.settings import Settings
from slimjobs.deploy.cli.installed.installation import MARK
from slimjobs.deploy.cli.operations.install.layout import NODE, RUNNER, Layout

NEEDRESTART: Final = rf"""{MARK}. A restart of the runner would end the jobs that are running.
$nrconf{{override_rc}}{{qr(^slimjobs-runner\.service$)}} = 0;
"""

_STOP_MARGIN_SECONDS: Final = 15
_FIRST_UNPRIVILEGED_PORT: Final = 1024

_SANDBOX: Final = """\
UMask=0077
NoNewPrivileges=yes
ProtectSystem=strict
ProtectHome=read-only
PrivateTmp=yes
PrivateDevices=yes
ProtectProc=invisible
ProtectClock=yes
ProtectHostname=yes
ProtectControlGroups=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
LockPersonality=yes
RemoveIPC=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallErrorNumber=EPERM"""
"""Only for the node. The runner has none, since jobs would inherit it."""


def search_path(program: Path) -> str:
    """The `PATH` of the services, which jobs inherit."""
    return f"{program.parent}:/usr/local/bin:/usr/bin:/bin"


def unit_texts(layout: Layout, program: Path, user: str, settings: Settings) -> dict[str, str]:
    """The text of each unit, by its name. `user` runs the jobs, and the node has a user of its own."""
    runner = [
        *_identity(user, layout.state, layout.runner_settings, layout),
        f"RuntimeDirectory={layout.socket.parent.name}",
        "RuntimeDirectoryMode=0711",
        f"ExecStart={program} runner --directory runner --runner unix:{layout.socket} --socket-group {layout.group}",
        "Delegate=yes",
    ]
    written = (layout.node_state / each for each in (settings.directory, settings.backup_directory) if each)
    capability = "CAP_NET_BIND_SERVICE" if settings.http_port < _FIRST_UNPRIVILEGED_PORT else ""
    node = [
        *_identity(layout.node_user, layout.node_state, layout.settings, layout),
        f"Group={layout.node_user}",
        f"ExecStart={program} serve {layout.jobs} --runner unix:{layout.socket}",
        *(f"ReadWritePaths={_quoted(f'-{each}')}" for each in written if not each.is_relative_to(layout.node_state)),
        f"CapabilityBoundingSet={capability}",
        f"AmbientCapabilities={capability}",
        _SANDBOX,
    ]
    return _texts(layout, program, settings, runner, node)


def single_user_unit_texts(layout: Layout, program: Path, user: str, settings: Settings) -> dict[str, str]:
    """As `unit_texts`, with the user and the folders of 0.6.0."""
    common = [*_identity(user, layout.state, layout.settings, layout), "Delegate=yes"]
    address = f"--runner unix:{layout.single_user_socket}"
    runner = [*common, f"ExecStart={program} runner --directory runner {address}"]
    return _texts(layout, program, settings, runner, [*common, f"ExecStart={program} serve {layout.jobs} {address}"])


def _identity(user: str, home: Path, settings_file: Path, layout: Layout) -> list[str]:
    return [
        f"User={user}",
        f"SupplementaryGroups={layout.group}",
        f"StateDirectory={home.name}",
        "StateDirectoryMode=0700",
        f"WorkingDirectory={home}",
        f"EnvironmentFile={settings_file}",
    ]


def _quoted(word: str) -> str:
    return json.dumps(word.replace("%", "%%"), ensure_ascii=False)


def _texts(layout: Layout, program: Path, settings: Settings, runner: list[str], node: list[str]) -> dict[str, str]:
    def text(name: str, description: str, relation: str, lines: list[str], final_codes: str) -> str:
        service = "\n".join(lines)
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
{service}
Environment=PATH={search_path(program)}
OOMPolicy=continue
KillMode=mixed
TimeoutStopSec={math.ceil(settings.grace_seconds) + _STOP_MARGIN_SECONDS}
Restart=always
RestartSec=5
RestartPreventExitStatus={final_codes}

[Install]
WantedBy=multi-user.target
"""

    return {
        RUNNER: text(RUNNER, "The runner of slimjobs", f"Before={NODE}", runner, "2 4"),
        NODE: text(NODE, "slimjobs, a job service", f"Wants={RUNNER}", node, "2 4 5"),
    }
