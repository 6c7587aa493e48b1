"""Reads `Webhooks` at the top of the configuration, and a definition's `Notify`, which refers to them by name.

URLs and secrets are credentials, and may be written in the wrong place. So no message of this module quotes a value,
other than a valid name.
"""

from __future__ import annotations

import binascii
import enum
import re
from collections.abc import Callable, Collection, Iterator, Mapping
from typing import Final
from urllib.parse import SplitResult, urlsplit

import msgspec

from slimjobs.core.configuration import readers
from slimjobs.core.configuration.nearest import did_you_mean
from slimjobs.core.json.tree import JsonLocation, JsonMembers
from slimjobs.eventlog.events.definitions import JOB_OUTCOMES, NotifyOutcome, Subscription
from slimjobs.eventlog.events.names import JOB_NAME_RULE, JOB_PATTERN, MAX_PATTERNS, job_name, lower_case
lazy from slimjobs.core.configuration.fields.mail_url import MailUrl, parse_mail_url

MAX_WEBHOOKS: Final = 16
MAX_URL_CHARACTERS: Final = 4096
MAX_SECRETS: Final = 4
MAX_OUTPUT_LINES: Final = 100
SECRET_PREFIX: Final = "whsec_"

_NAME: Final = r"[a-z0-9]([a-z0-9-]{0,38}[a-z0-9])?"
_NAME_RULE: Final = "a webhook's name has at most 40 lower-case letters, digits and '-'"
_KEYS: Final = readers.known_keys(
    "Url", "UrlFile", "UrlVariable", "Secret", "SecretFile", "SecretVariable", "Format", "Faults", "OutputLines", "Job"
)
_NOTIFY_KEYS: Final = {**readers.known_keys("Webhook", "On", "OutputLines"), "true": "On"}
"""Helm and PyYAML read YAML 1.1, where an unquoted `On` is a boolean. They write that key as `true`."""
_OUTCOMES: Final = [outcome.value for outcome in JOB_OUTCOMES]


class WebhookFormat(enum.StrEnum):
    """The body of a request: the payload of Standard Webhooks, or a message for Slack."""

    STANDARD = "Standard"
    SLACK = "Slack"


class Credential(msgspec.Struct, frozen=True):
    """A URL or secret, the name of its file, or that of its variable. `key` says which, for example `UrlFile`."""

    key: str
    text: str

    def __repr__(self) -> str:
        return f"Credential({self.key})"


FaultScope = bool | tuple[str, ...]
"""Which faults a webhook gets: none, all, or those of the jobs that match one of these patterns."""


class Webhook(msgspec.Struct, frozen=True):
    """A receiver of notifications. Without a secret, its requests are not signed."""

    url: Credential
    secret: Credential | None
    format: WebhookFormat
    faults: FaultScope = False
    output_lines: int = 0
    """How much of a failed run's output those messages have."""


class JobWebhook(msgspec.Struct, frozen=True):
    """A receiver that is a job. Each notification starts one run of it."""

    job: str
    faults: FaultScope = False
    output_lines: int = 0


Webhooks = Mapping[str, Webhook | JobWebhook]


def receiving_jobs(webhooks: Webhooks) -> dict[str, str]:
    """The job of each webhook that has one."""
    return {name: each.job for name, each in webhooks.items() if isinstance(each, JobWebhook)}


def http_webhooks(webhooks: Webhooks) -> dict[str, Webhook]:
    """The webhooks that have a URL."""
    return {name: each for name, each in webhooks.items() if isinstance(each, Webhook)}


def parse_url(text: str) -> SplitResult | MailUrl:
    """Read the URL of a webhook. Raises `ValueError`, whose message does not quote it."""
    url = _split_url(text)
    if not _is_mail_url(text):
        return url
    return parse_mail_url(url)


def _is_mail_url(text: str) -> bool:
    return text.lower().startswith(("smtp:", "smtps:"))


def _split_url(text: str) -> SplitResult:
    if len(text) > MAX_URL_CHARACTERS or not re.fullmatch(r"[!-~]*", text):
        raise ValueError(f"a URL has at most {MAX_URL_CHARACTERS} ASCII characters and no spaces")
    try:
        url = urlsplit(text)
        has_host = re.fullmatch(r"[\w:][\w.:-]*", url.hostname or "")
        if url.scheme in ("http", "https", "smtp", "smtps") and has_host and url.port != 0:
            return url
    except ValueError:
        pass  # its message may quote the URL
    advice = "; percent-encode special characters in the user and the password" if _is_mail_url(text) else ""
    raise ValueError(f"expected an http, https, smtp or smtps URL with a valid host and port{advice}")


def keys_unused_by_mail(webhook: Webhook) -> list[str]:
    """The webhook's keys that have no effect on email, which is plain text and not signed."""
    secret = [] if webhook.secret is None else [webhook.secret.key]
    return secret if webhook.format is WebhookFormat.STANDARD else [*secret, "Format"]


def parse_secrets(text: str) -> tuple[bytes, ...]:
    """The signing keys in this text, separated by white space. Raises `ValueError`, whose message does not quote it."""
    try:
        encoded = [word.removeprefix(SECRET_PREFIX).rstrip("=") for word in text.split()]
        keys = tuple(binascii.a2b_base64(word + "=" * (-len(word) % 4), strict_mode=True) for word in encoded)
    except ValueError:
        keys = ()
    if not keys or not all(24 <= len(key) <= 64 for key in keys):
        raise ValueError(f"expected '{SECRET_PREFIX}' and 24 to 64 bytes in base64, as from 'openssl rand -base64 32'")
    if len(keys) > MAX_SECRETS:
        raise ValueError(f"a webhook has at most {MAX_SECRETS} secrets")
    return keys


def read_webhooks(location: JsonLocation) -> dict[str, Webhook | JobWebhook | None]:
    """The webhooks by name; None for an invalid one."""
    webhooks: dict[str, Webhook | JobWebhook | None] = {}
    for name, member in location.members():
        if not re.fullmatch(_NAME, name):
            member.error(_NAME_RULE, at_key=True)
        webhooks[name] = _read_webhook(member)
    return webhooks


def _read_webhook(location: JsonLocation) -> Webhook | JobWebhook | None:
    fields = readers.JsonObject(location, _KEYS)
    if "Job" in fields.members and fields.members["Job"].value is not None:
        return _read_job_webhook(fields)
    kind = fields.get_or("Format", readers.one_of(WebhookFormat), WebhookFormat.STANDARD)
    url = _read_credential(fields, "Url", parse_url, is_required=True)
    secret = _read_credential(fields, "Secret", parse_secrets, is_required=False)
    faults, lines = _read_faults_and_lines(fields)
    if url is None:
        return None
    webhook = Webhook(url, secret, kind, faults, lines)
    if url.key == "Url" and _is_mail_url(url.text):
        for key in keys_unused_by_mail(webhook):
            fields.members[key].error(f"an email is plain text and not signed, so remove '{key}'", at_key=True)
    return webhook


def _read_faults_and_lines(fields: readers.JsonObject) -> tuple[FaultScope, int]:
    faults = fields.get("Faults", _read_faults) or False
    lines = fields.get_or("OutputLines", readers.IntegerReader(0, MAX_OUTPUT_LINES), 0)
    if lines and not faults:
        advice = "For the messages of one job, set it in that job's 'Notify'"
        fields.members["OutputLines"].error(f"a webhook's 'OutputLines' needs 'Faults'. {advice}", at_key=True)
    return faults, lines


def _read_faults(location: JsonLocation) -> FaultScope | None:
    if not isinstance(location.value, list):
        if str(location.typed().value).lower() not in ("true", "false"):
            location.error("expected true or false, or a list of job patterns such as [billing-*]")
            return None
        return readers.read_boolean(location)
    if not 1 <= len(location.value) <= MAX_PATTERNS:
        location.error(f"expected 1 to {MAX_PATTERNS} job patterns; for no faults, write false")
        return None
    patterns = readers.read_array(location, readers.checked_string(_pattern_error)) or ()
    return tuple(dict.fromkeys(map(lower_case, patterns)))


def _pattern_error(text: str) -> str | None:
    is_valid = re.fullmatch(JOB_PATTERN, lower_case(text))
    return None if is_valid else "expected a job's name, with '*' for any characters"


def _read_job_webhook(fields: readers.JsonObject) -> JobWebhook | None:
    for key, member in fields.members.items():
        if key not in ("Job", "Faults", "OutputLines") and member.value is not None:
            member.error(f"a webhook with 'Job' makes no requests, so it cannot have '{key}'", at_key=True)
    invalid = f"expected the name of a job: {JOB_NAME_RULE}"
    job = fields.get("Job", readers.checked_string(lambda text: None if job_name(text) else invalid))
    faults, lines = _read_faults_and_lines(fields)
    return None if job is None else JobWebhook(job.lower(), faults, lines)


def _read_credential(
    fields: readers.JsonObject, noun: str, parse: Callable[[str], object], *, is_required: bool
) -> Credential | None:
    def literal_error(text: str) -> str | None:
        try:
            parse(text)
        except ValueError as error:
            return str(error)
        return None

    checks: dict[str, Callable[[str], str | None]] = {
        noun: literal_error,
        f"{noun}File": lambda text: None if text and "://" not in text else "expected the name of a file",
        f"{noun}Variable": lambda text: None if text.isidentifier() else "expected the name of a variable",
    }
    given = [key for key in checks if key in fields.members and fields.members[key].value is not None]
    if len(given) > 1 or (is_required and not given and fields.is_object):
        fields.location.error(
            f"expected {'exactly' if is_required else 'at most'} one of {readers.alternatives(checks)}"
        )
    elif given and (text := fields.get(given[0], readers.checked_string(checks[given[0]]))) is not None:
        return Credential(given[0], text)
    return None


def read_notify(location: JsonLocation) -> tuple[Subscription, ...] | None:
    """The webhooks of a definition. Each is an object, or as in an annotation `name:Failed+OutputLines=20`."""
    if not isinstance(location.value, list):
        location.error('expected an array such as [{"Webhook": "ops", "On": ["Failed"]}]')
        return None
    default = _default_outcomes(location.parent)
    subscriptions = readers.read_array(location, lambda entry: _read_subscription(entry, default)) or ()
    if len({each.webhook for each in subscriptions}) < len(subscriptions):
        location.error("a webhook is given twice")
    if len(subscriptions) > MAX_WEBHOOKS:
        location.error(f"at most {MAX_WEBHOOKS} webhooks are allowed")
    return subscriptions


def _default_outcomes(definition: JsonLocation | None) -> list[NotifyOutcome]:
    """The outcomes for a `Notify` entry that names none: failures, and with `ExpectSuccessSeconds` also lapses."""
    members = () if definition is None else definition.members()
    expects_success = any(key.casefold() == "expectsuccessseconds" and each.value is not None for key, each in members)
    return [NotifyOutcome.FAILED, NotifyOutcome.OVERDUE] if expects_success else [NotifyOutcome.FAILED]


def _read_subscription(location: JsonLocation, default: list[NotifyOutcome]) -> Subscription | None:
    name: object = location.value
    wanted: object = default
    lines: object = None
    if isinstance(location.value, JsonMembers):
        members = readers.JsonObject(location, _NOTIFY_KEYS).members
        name = members["Webhook"].value if "Webhook" in members else None
        wanted = members["On"].value if "On" in members and members["On"].value is not None else wanted
        lines = members["OutputLines"].value if "OutputLines" in members else None
    elif isinstance(name, str) and ":" in name and "://" not in name:
        name, _, outcomes = name.partition(":")
        words = [word.strip() for word in outcomes.split("+")]
        if option := next((word for word in words if word.startswith("OutputLines")), None):
            words.remove(option)
            lines = option.removeprefix("OutputLines=")
        wanted = words or default
    if type(name) is not str or not re.fullmatch(_NAME, name):
        location.error(f"expected the name of one of the configuration's 'Webhooks', never a URL; {_NAME_RULE}")
    elif not isinstance(wanted, list) or not wanted or any(each not in _OUTCOMES for each in wanted):
        location.error(f"expected a list of outcomes, each of them {readers.alternatives(_OUTCOMES)}")
    elif lines is not None and str(lines) not in map(str, range(MAX_OUTPUT_LINES + 1)):
        location.error(f"expected a whole number from 0 to {MAX_OUTPUT_LINES} for 'OutputLines'")
    else:
        on = tuple(outcome for outcome in NotifyOutcome if outcome in wanted)
        return Subscription(name, on, int(str(lines or 0)) or None)
    return None


def unknown_webhook_errors(notify: tuple[Subscription, ...], known: Collection[str]) -> Iterator[str]:
    """An error for each webhook that a definition names although the configuration does not have it."""
    for name in (each.webhook for each in notify if each.webhook not in known):
        hint = did_you_mean(name, [each for each in known if re.fullmatch(_NAME, each)])
        yield f"'{name}' is not one of the configuration's 'Webhooks'{hint}"
