"""All settings: the key, type, default and meaning of each.

The struct `Settings` is the table from which the command line makes its flags, the documentation its page, and
`read_settings` its values. Every default is a string, parsed like user input.
"""

# ruff: noqa: RUF009 - `setting` makes a dataclass field, as `dataclasses.field` does.
from __future__ import annotations

import dataclasses
import enum
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from slimjobs.core.configuration.nearest import nearest
from slimjobs.core.configuration.settings import setting_types as kinds
from slimjobs.core.configuration.settings.earlier_variables import read_earlier_variables
from slimjobs.core.configuration.settings.host import Environment
from slimjobs.core.configuration.settings.logs_url import LogsUrl
from slimjobs.core.configuration.settings.setting_types import Network, Peer, RunnerAddress, SettingType
from slimjobs.core.configuration.severity import InputWarning, strict_warning
from slimjobs.core.json.relaxed import shortened
from slimjobs.core.visible_text import visible
from slimjobs.eventlog.events.roles import Role

RECORD_BYTES: Final = 4 << 20
"""One request becomes one record, which must fit into half a segment of the log."""

SMALLEST_VOLUME_BYTES: Final = 4 << 20

PREFIXES: Final = ("slimfaas__", "slimdata__")


class OrchestratorKind(enum.StrEnum):
    """What runs the jobs."""

    KUBERNETES = "Kubernetes"
    PROCESS = "Process"
    DOCKER = "Docker"


class LogLevel(enum.StrEnum):
    DEBUG = "debug"
    INFO = "info"
    WARNING = "warning"
    ERROR = "error"


class LogFormat(enum.StrEnum):
    CONSOLE = "console"
    JSON = "json"


@dataclass(frozen=True)
class EnvironmentDefault:
    """A default that depends on where the node starts: its description, and a function that computes it."""

    description: str
    of: Callable[[Environment, OrchestratorKind], str]


@dataclass(frozen=True)
class Setting:
    """A row of the table. `field` is its name in `Settings`, where every value has its own type, not Any."""

    key: str
    kind: SettingType[Any]
    default: str | EnvironmentDefault
    meaning: str
    field: str = ""

    @property
    def flag(self) -> str:
        """The command line option for this setting."""
        return f"--{self.field.replace('_', '-')}"

    @property
    def default_text(self) -> str:
        """The default as the documentation shows it."""
        return self.default.description if isinstance(self.default, EnvironmentDefault) else self.default or "empty"

    def default_at(self, host: Environment, orchestrator: OrchestratorKind) -> str:
        """The default on this host, as a string to parse."""
        return self.default.of(host, orchestrator) if isinstance(self.default, EnvironmentDefault) else self.default


def setting[T](key: str, kind: SettingType[T], default: str | EnvironmentDefault, meaning: str) -> T:
    """A field of `Settings`. Like `dataclasses.field`, it has the type of the value that the field will hold."""
    field: T = dataclasses.field(metadata={"setting": Setting(key, kind, default, meaning)})
    return field


def _orchestrator(host: Environment, _: OrchestratorKind) -> str:
    return OrchestratorKind.KUBERNETES if host.in_pod else OrchestratorKind.PROCESS


def _by_reach(local: str, networked: str) -> Callable[[Environment, OrchestratorKind], str]:
    """A default for a node that serves only its machine, and one for a node that is reached through a network."""

    def default(host: Environment, orchestrator: OrchestratorKind) -> str:
        is_docker_container = orchestrator is OrchestratorKind.DOCKER and host.in_container
        return networked if orchestrator is OrchestratorKind.KUBERNETES or is_docker_container else local

    return default


@dataclass(frozen=True, kw_only=True)
class Settings:
    """How a node runs. Times, sizes and ports are numbers in the unit that the field's name gives."""

    jobs_configuration: str = setting(
        "SlimFaas__JobsConfiguration", kinds.ANY_TEXT, "", "the jobs configuration, as JSON"
    )
    jobs_configuration_file: Path | None = setting(
        "SlimFaas__JobsConfigurationFile",
        kinds.optional(kinds.PATH),
        "",
        "YAML or JSON file with the jobs, or a folder of them; reloaded when it changes",
    )
    namespace: str = setting(
        "SlimFaas__Namespace",
        kinds.NAMESPACE,
        EnvironmentDefault("the service account's, else default", lambda host, _: host.namespace or "default"),
        "namespace in which jobs run",
    )
    installation: str | None = setting(
        "SlimFaas__Installation",
        kinds.optional(kinds.LABEL_VALUE),
        EnvironmentDefault("the name of the pod's StatefulSet, else none", lambda *_: ""),
        "label by which nodes find their Jobs if the event log is lost; the same on all nodes, unique in the namespace",
    )
    gate_pods: bool = setting(
        "SlimFaas__GatePods",
        kinds.BOOLEAN,
        "true",
        "Kubernetes: a scheduling gate keeps a second pod of a run from starting; switch it off if your scheduler "
        "lacks gates",
    )
    orchestrator: OrchestratorKind = setting(
        "SlimFaas__Orchestrator",
        kinds.one_of(OrchestratorKind),
        EnvironmentDefault("Kubernetes inside a pod, else processes for the jobs without an Image", _orchestrator),
        "backend that runs the jobs",
    )
    http_host: str | None = setting(
        "SlimFaas__HttpHost",
        kinds.HOST,
        EnvironmentDefault(
            "* for Kubernetes, and for Docker inside a container; else 127.0.0.1", _by_reach("127.0.0.1", "*")
        ),
        "address on which HTTP listens",
    )
    http_port: int = setting("SlimFaas__HttpPort", kinds.port(), "5000", "port for HTTP; 0: any free port")
    http_tls_certificate: Path | None = setting(
        "SlimFaas__HttpTlsCertificate",
        kinds.optional(kinds.PATH),
        "",
        "PEM certificate chain; the HTTP port then serves only HTTPS, with HTTP/2; reloaded when it changes",
    )
    http_tls_key: Path | None = setting(
        "SlimFaas__HttpTlsKey", kinds.optional(kinds.PATH), "", "PEM key of the HTTPS certificate"
    )
    url_for_jobs: str | None = setting(
        "SlimFaas__UrlForJobs",
        kinds.optional(kinds.URLS),
        "",
        "`SLIMJOBS_URL` of jobs; empty: the address of this node, or on Kubernetes of its Service",
    )
    public_url: str | None = setting(
        "SlimFaas__PublicUrl",
        kinds.optional(kinds.BASE_URL),
        "",
        "the address at which people open the dashboard, for the links in notifications; empty: no links",
    )
    logs_url: LogsUrl | None = setting(
        "SlimFaas__LogsUrl",
        kinds.optional(kinds.LOGS_URL),
        "",
        "a template for the link from a run to your own log store; empty: no link",
    )
    http_keep_alive_seconds: int = setting(
        "SlimFaas__HttpKeepAliveSeconds",
        kinds.integer(1, 86_400, unit="seconds"),
        "75",
        "idle time after which an HTTP connection is closed; must exceed that of a proxy in front",
    )
    log_level: LogLevel = setting("SlimFaas__LogLevel", kinds.one_of(LogLevel), "info", "minimum level of log messages")
    log_format: LogFormat = setting(
        "SlimFaas__LogFormat",
        kinds.one_of(LogFormat),
        EnvironmentDefault(
            "console on a terminal, else json", lambda host, _: "console" if host.on_terminal else "json"
        ),
        "format of log messages on stderr",
    )
    trusted_proxies: tuple[Network, ...] = setting(
        "SlimFaas__TrustedProxies", kinds.NETWORKS, "", "proxies whose X-Forwarded-For and Forwarded are trusted"
    )
    trusted_proxy_user_header: str | None = setting(
        "SlimFaas__TrustedProxyUserHeader",
        kinds.optional(kinds.USER_HEADER),
        "",
        "header in which trusted proxies name the user",
    )
    trusted_proxy_groups_header: str | None = setting(
        "SlimFaas__TrustedProxyGroupsHeader",
        kinds.optional(kinds.GROUPS_HEADER),
        "",
        "header in which trusted proxies list the user's groups; "
        "the token file then decides the role of every request from these proxies",
    )
    access_token_file: Path | None = setting(
        "SlimFaas__AccessTokenFile",
        kinds.optional(kinds.PATH),
        "",
        "file of bearer tokens: on each line name:token, then optionally a role and jobs; reloaded when it changes",
    )
    internal_role: Role | None = setting(
        "SlimFaas__InternalRole",
        kinds.optional(kinds.one_of(Role)),
        EnvironmentDefault("admin, but operate with all overrides for pods and service accounts", lambda _, __: ""),
        "role of callers that are trusted by their address or service account",
    )
    # None means the default: on loopback, the node's own user is trusted unless the request shows any sign of a proxy.
    # A listed network is trusted whoever calls from it.
    trusted_networks: tuple[Network, ...] | None = setting(
        "SlimFaas__TrustedNetworks",
        kinds.TRUSTED_NETWORKS,
        EnvironmentDefault(
            "none for Kubernetes, and for Docker inside a container; else the node's own user on loopback",
            _by_reach(kinds.UNSET, "none"),
        ),
        "networks of internal callers, besides the namespace's pods",
    )
    host_names: tuple[str, ...] = setting(
        "SlimFaas__HostNames",
        kinds.DOMAINS,
        "",
        "domains of this service, such as an ingress's; requests to any other are external",
    )
    cors_allow_origin: tuple[str, ...] = setting(
        "SlimFaas__CorsAllowOrigin", kinds.ORIGINS, "", "origins whose web pages may call the API, as external callers"
    )
    job_default_time_zone: str = setting(
        "SlimFaas__JobDefaultTimeZone", kinds.TIME_ZONE, "UTC", "time zone of schedules without one"
    )
    runner: RunnerAddress | None = setting(
        "SlimFaas__Runner", kinds.optional(kinds.RUNNER), "", "address of a shared runner"
    )
    max_queued_jobs: int = setting(
        "SlimFaas__MaxQueuedJobs", kinds.integer(1, unit="jobs"), "50000", "limit of queued runs; above it 429"
    )
    max_queued_bytes: int = setting(
        "SlimFaas__MaxQueuedBytes",
        kinds.byte_size(1024),
        "8Mi",
        "total size of the overrides and paths of queued runs, and separately of schedules; above it 429",
    )
    max_body_bytes: int = setting(
        "SlimFaas__MaxBodyBytes", kinds.byte_size(1024, RECORD_BYTES), "256Ki", "limit of a request body; above it 413"
    )
    max_batch_bytes: int = setting(
        "SlimFaas__MaxBatchBytes", kinds.byte_size(1024, RECORD_BYTES), "1Mi", "limit of a batch body; above it 413"
    )
    max_idempotency_keys: int | None = setting(
        "SlimFaas__MaxIdempotencyKeys",
        kinds.optional(kinds.integer(unit="keys")),
        EnvironmentDefault("100000, fewer on a volume below 50Mi", lambda *_: ""),
        "limit of remembered idempotency keys; above it 429",
    )
    max_idempotency_keys_per_job: int | None = setting(
        "SlimFaas__MaxIdempotencyKeysPerJob",
        kinds.optional(kinds.integer(unit="keys")),
        EnvironmentDefault("SlimFaas__MaxIdempotencyKeys if that is set, else 50000", lambda *_: ""),
        "limit of idempotency keys for one job; all undeclared names count as the job Default",
    )
    idempotency_key_seconds: int = setting(
        "SlimFaas__IdempotencyKeySeconds",
        kinds.integer(60, 366 * 86_400, unit="seconds"),
        "86400",
        "lifetime of new idempotency keys; a change does not affect existing keys",
    )
    max_finished_jobs: int = setting(
        "SlimFaas__MaxFinishedJobs",
        kinds.integer(unit="jobs"),
        "1000",
        "ended runs kept per definition, with their Jobs and live output; fewer if all records exceed 4 MiB of memory",
    )
    notification_deadline_seconds: int = setting(
        "SlimFaas__NotificationDeadlineSeconds",
        kinds.integer(1, 30 * 86_400, unit="seconds"),
        "86400",
        "time after which an undelivered notification is given up",
    )
    max_schedules: int = setting(
        "SlimFaas__MaxSchedules",
        kinds.integer(unit="schedules"),
        "10000",
        "limit of schedules; above it 429 for new ones",
    )
    max_schedules_per_job: int = setting(
        "SlimFaas__MaxSchedulesPerJob",
        kinds.integer(unit="schedules"),
        "1000",
        "limit of schedules for one job; all undeclared names count as the job Default",
    )
    max_connections: int = setting(
        "SlimFaas__MaxConnections",
        kinds.integer(1, unit="connections"),
        "1000",
        "limit of connections; above it 503",
    )
    max_connections_per_address: int = setting(
        "SlimFaas__MaxConnectionsPerAddress",
        kinds.integer(1, unit="connections"),
        "200",
        "connection limit per address, or /64 of IPv6",
    )
    external_requests_per_second: float = setting(
        "SlimFaas__ExternalRequestsPerSecond",
        kinds.number("requests"),
        "0",
        "requests per second from one external address, or from one /64 of IPv6; 0: no limit",
    )
    max_memory_bytes: int | None = setting(
        "SlimFaas__MaxMemoryBytes",
        kinds.optional(kinds.byte_size(0)),
        "",
        "memory of the node's process; near it 429 and 503. Empty: the container's limit, if it has one; 0: no limit",
    )
    max_output_bytes: int = setting(
        "SlimFaas__MaxOutputBytes",
        kinds.byte_size(1024),
        "32Mi",
        "limit of an attempt's output in the runner; longer output loses its middle",
    )
    max_stored_output_bytes: int = setting(
        "SlimFaas__MaxStoredOutputBytes",
        kinds.byte_size(0),
        "1Gi",
        "disk space for the output of expired runs, at most a quarter of the runner's volume; 0 stores none",
    )
    forward_output: bool = setting(
        "SlimFaas__ForwardOutput",
        kinds.BOOLEAN,
        "false",
        "the runner also prints each line of output as JSON on its stdout",
    )
    backoff_seconds: float = setting(
        "SlimFaas__BackoffSeconds",
        kinds.number("seconds"),
        "10",
        "time that the runner waits before a run's second attempt; it doubles for each further attempt",
    )
    grace_seconds: float = setting(
        "SlimFaas__GraceSeconds",
        kinds.number("seconds"),
        "30",
        "time that the runner waits between SIGTERM and SIGKILL",
    )
    linger_seconds: float | None = setting(
        "SlimFaas__LingerSeconds",
        kinds.optional(kinds.number("seconds")),
        "",
        "Process orchestrator: fixed time that background processes get after a job's program has exited; killing "
        "them then fails no run. Without it, idle ones get 5 s, and working ones 10 min",
    )
    enforce_resources: bool = setting(
        "SlimFaas__EnforceResources",
        kinds.BOOLEAN,
        "false",
        "Process orchestrator: each attempt gets a cgroup with its job's limits; needs a delegated cgroup v2",
    )
    no_new_privileges: bool = setting(
        "SlimFaas__NoNewPrivileges",
        kinds.BOOLEAN,
        "true",
        "Docker orchestrator: setuid programs gain no privileges in jobs; Docker's snap needs false",
    )
    pass_proxy_variables: bool = setting(
        "SlimFaas__PassProxyVariables",
        kinds.BOOLEAN,
        "false",
        "Docker orchestrator: jobs get the runner's proxy variables, such as HTTPS_PROXY",
    )
    max_clock_skew_seconds: float = setting(
        "SlimFaas__MaxClockSkewSeconds",
        kinds.number("seconds", above_zero=True),
        "5",
        "a leader resigns if its clock is further than this from the median; nodes that far apart form no cluster",
    )
    directory: Path = setting(
        "SlimData__Directory", kinds.PATH, "./data", "directory of the event log; for one process at a time"
    )
    node_name: str = setting(
        "SlimData__Name",
        kinds.NAME,
        EnvironmentDefault("the host name", lambda host, _: host.host_name),
        "this node's name among the peers",
    )
    raft_port: int | None = setting(
        "SlimData__Port",
        kinds.optional(kinds.port()),
        EnvironmentDefault("this node's in SlimData__Peers, else 3262", lambda _, __: ""),
        "port for the other nodes; 0: any free port",
    )
    peers: tuple[Peer, ...] = setting(
        "SlimData__Peers",
        kinds.PEERS,
        EnvironmentDefault("from the StatefulSet; outside of one, none", lambda _, __: ""),
        "the nodes of the cluster",
    )
    hold_event_level: bool = setting(
        "SlimData__HoldEventLevel",
        kinds.BOOLEAN,
        "false",
        "holds back the new features of an upgrade, so that nodes can roll back to the previous release",
    )
    backup_directory: Path | None = setting(
        "SlimData__BackupDirectory",
        kinds.optional(kinds.PATH),
        "",
        "directory for backups of schedules; empty: no backups",
    )
    backup_interval_seconds: float = setting(
        "SlimData__BackupIntervalSeconds",
        kinds.number("seconds", above_zero=True),
        "60",
        "how often changed schedules are backed up",
    )
    snapshot_interval_entries: int = setting(
        "SlimData__SnapshotIntervalEntries",
        kinds.integer(1, unit="entries"),
        "50000",
        "log entries between two snapshots",
    )
    snapshot_interval_bytes: int = setting(
        "SlimData__SnapshotIntervalBytes", kinds.byte_size(64 * 1024), "32Mi", "log bytes between two snapshots"
    )
    election_milliseconds: int = setting(
        "SlimData__ElectionMilliseconds",
        kinds.integer(10, 600_000, unit="milliseconds"),
        "1000",
        "election timeout; heartbeats are a tenth",
    )
    max_bytes: int | None = setting(
        "SlimData__MaxBytes",
        kinds.optional(kinds.byte_size(SMALLEST_VOLUME_BYTES)),
        "",
        "size limit of the data directory; empty: the volume's size, or in a StatefulSet the limits of its emptyDir",
    )
    retention_days: float = setting(
        "SlimData__RetentionDays", kinds.number("days"), "30", "how long the event history is kept"
    )
    retention_bytes: int = setting(
        "SlimData__RetentionBytes",
        kinds.byte_size(0),
        "1Gi",
        "size limit of the old log and the history together; less is kept if the disk is full",
    )
    tls_certificate: Path | None = setting(
        "SlimData__TlsCertificate", kinds.optional(kinds.PATH), "", "mutual TLS between nodes: this node's certificate"
    )
    tls_key: Path | None = setting("SlimData__TlsKey", kinds.optional(kinds.PATH), "", "key of this node's certificate")
    tls_authority: Path | None = setting(
        "SlimData__TlsAuthority", kinds.optional(kinds.PATH), "", "the CA that signed all nodes' certificates"
    )
    allow_plaintext_peers: bool = setting(
        "SlimData__AllowPlaintextPeers",
        kinds.BOOLEAN,
        "false",
        "a node with a certificate also talks to peers without TLS; for moving a running cluster to TLS",
    )
    check_peer_addresses: bool | None = setting(
        "SlimData__CheckPeerAddresses",
        kinds.optional(kinds.BOOLEAN),
        EnvironmentDefault("as when the cluster was founded; true for a new one", lambda _, __: ""),
        "without TLS, accept a peer only from its own address, and on this machine only as the same user",
    )
    refuses_container_jobs: bool = True
    """Jobs run as processes only because nobody chose an orchestrator. This is derived, and is no setting."""


SETTINGS: Final[tuple[Setting, ...]] = tuple(
    dataclasses.replace(field.metadata["setting"], field=field.name)
    for field in dataclasses.fields(Settings)
    if field.metadata
)
BY_KEY: Final[Mapping[str, Setting]] = {each.key.casefold(): each for each in SETTINGS}
_NAMES: Final[Mapping[str, str]] = {each.key.partition("__")[2]: each.key for each in SETTINGS}


@dataclass(frozen=True)
class SettingsResult:
    """The settings, or None and every problem; and warnings in either case. Each is one line."""

    settings: Settings | None
    problems: tuple[str, ...]
    warnings: tuple[InputWarning, ...]


def read_settings(environment: Mapping[str, str], flags: Mapping[str, str], host: Environment) -> SettingsResult:
    """The settings from the environment, overridden by flags.

    The environment is by key (`SlimFaas__HttpPort`, in any case), flags by name (`--http-port`). An empty value counts
    as absent.
    """
    problems: list[str] = []
    by_flag = {each.key.casefold(): (each.flag, flags[each.flag]) for each in SETTINGS if flags.get(each.flag)}
    given = _given(environment, problems) | by_flag
    earlier = list(read_earlier_variables(environment, given, default_directory_used=host.default_directory_used))
    given |= {each.key.casefold(): (each.name, environment[each.name]) for each in earlier if each.key}
    warnings = (*(strict_warning(each.warning) for each in earlier), *map(InputWarning, unknown_settings(environment)))
    # Other defaults depend on the orchestrator, so it is read first. Its errors are reported with the rest.
    chosen = _read(BY_KEY["slimfaas__orchestrator"], given, host, OrchestratorKind.PROCESS, [])
    orchestrator = chosen if isinstance(chosen, OrchestratorKind) else OrchestratorKind.PROCESS
    values: dict[str, Any] = {each.field: _read(each, given, host, orchestrator, problems) for each in SETTINGS}
    if problems:
        return SettingsResult(None, tuple(problems), warnings)
    is_process_by_default = orchestrator is OrchestratorKind.PROCESS and "slimfaas__orchestrator" not in given
    settings = Settings(**values, refuses_container_jobs=is_process_by_default)
    problems.extend(conflicts(settings))
    return SettingsResult(None if problems else settings, tuple(problems), warnings)


def value_problems(key: str, text: str, host: Environment) -> list[str]:
    """What is wrong with the value of one setting, whatever the other settings are."""
    problems: list[str] = []
    if (row := BY_KEY.get(key.casefold())) is not None:
        _read(row, _given({key: text}, problems), host, OrchestratorKind.PROCESS, problems)
    return problems


def _given(environment: Mapping[str, str], problems: list[str]) -> dict[str, tuple[str, str]]:
    """The given settings by folded key: the key as it was written, and the value."""
    given: dict[str, tuple[str, str]] = {}
    for key, value in environment.items():
        folded = key.casefold()
        if not value or folded not in BY_KEY:
            continue
        if folded in given and given[folded][1] != value:
            problems.append(f"{key}: also set as {given[folded][0]}, to another value; remove one")
        given[folded] = key, value
    return given


def unknown_settings(variables: Iterable[str]) -> Iterator[str]:
    """A message for each of these names that looks like a setting, but is none."""
    for key in variables:
        folded = key.casefold()
        if folded.startswith(PREFIXES) and folded not in BY_KEY:
            # All keys begin alike, so only the part after the section is compared.
            similar = nearest(key[len(PREFIXES[0]) :], _NAMES)
            suggestion = f"; did you mean '{_NAMES[similar]}'?" if similar else ""
            yield f"{visible(shortened(key, 80))}: unknown setting, ignored{suggestion}"


def _read(
    row: Setting,
    given: Mapping[str, tuple[str, str]],
    host: Environment,
    orchestrator: OrchestratorKind,
    problems: list[str],
) -> object:
    key, text = given.get(row.key.casefold(), (row.key, row.default_at(host, orchestrator)))
    try:
        value: object = row.kind.read(text if row.kind is kinds.ANY_TEXT else text.strip())
    except ValueError:
        shown = re.sub(r"(?s)(//[^:]*:).*@", r"\1***@", text)  # a URL's password
        problems.append(f"{key}: {visible(repr(shortened(shown)))} is not valid; must be {row.kind.description}")
        return None
    return value


def conflicts(settings: Settings) -> Iterator[str]:
    """Settings that are valid alone but not together."""
    if settings.jobs_configuration.strip() and settings.jobs_configuration_file is not None:
        yield "SlimFaas__JobsConfiguration and SlimFaas__JobsConfigurationFile are both set; set only one"
    if (settings.http_tls_certificate is None) != (settings.http_tls_key is None):
        yield "SlimFaas__HttpTlsCertificate and SlimFaas__HttpTlsKey belong together; set both or neither"
    for_roles = {
        "SlimFaas__TrustedProxies": settings.trusted_proxies,
        "SlimFaas__TrustedProxyUserHeader": settings.trusted_proxy_user_header,
        "SlimFaas__AccessTokenFile": settings.access_token_file,
    }
    if settings.trusted_proxy_groups_header and (missing := [key for key, value in for_roles.items() if not value]):
        yield f"SlimFaas__TrustedProxyGroupsHeader also needs {' and '.join(missing)}"
    tls: Sequence[Path | None] = (settings.tls_certificate, settings.tls_key, settings.tls_authority)
    if any(tls) and not all(tls):
        yield "SlimData__TlsCertificate, SlimData__TlsKey and SlimData__TlsAuthority belong together; set all or none"
    if settings.peers and settings.node_name not in {peer.name for peer in settings.peers}:
        yield f"SlimData__Name: {settings.node_name!r} is not among the names in SlimData__Peers"
    if settings.orchestrator is not OrchestratorKind.KUBERNETES and len(settings.peers) > 1 and settings.runner is None:
        yield (
            f"SlimFaas__Runner: several nodes with {settings.orchestrator} need a shared runner on the same machine, "
            f"at {kinds.RUNNER.description}"
        )
