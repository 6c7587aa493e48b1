"""Reads the secrets of signed hooks. `load_keys` and `check_secrets` block on the disk: call them in a thread."""

from __future__ import annotations

from collections.abc import Mapping

from slimjobs.core.configuration.fields.webhooks import MAX_SECRETS, Credential, parse_secrets
from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.core.machine.problems.problem import Problem
from slimjobs.core.node.notifications.endpoints import WebhookError, load_credential
from slimjobs.core.node.notifications.setup_log import SetupParts
from slimjobs.eventlog.events.definitions import Hook, HookSignature


def load_keys(hook: Hook) -> tuple[bytes, ...]:
    """The keys with which a request may be signed. None of them is empty. Raises `WebhookError`."""
    source = Credential("SecretFile", hook.secret_file) if hook.secret_file else None
    return _load(hook, source or Credential("SecretVariable", hook.secret_variable or ""))


def given_keys(hook: Hook, secrets: Mapping[str, str]) -> tuple[bytes, ...]:
    """As `load_keys`, for a simulation. `secrets` has the content of each file and variable by its name."""
    if (text := secrets.get(hook.secret_file or hook.secret_variable or "")) is None:
        key = "SecretFile" if hook.secret_file else "SecretVariable"
        raise WebhookError(f"a simulation reads no secrets, and its argument 'secrets' lacks the hook's {key}")
    return _load(hook, Credential("secret", text))


def _load(hook: Hook, source: Credential) -> tuple[bytes, ...]:
    return load_credential(source, parse_secrets if hook.signature is HookSignature.STANDARD else _parse_lines)


def _parse_lines(text: str) -> tuple[bytes, ...]:
    """One key for each line, as text.

    GitHub and Stripe use the text itself as the key, and GitHub's may have spaces.
    """
    lines = [line.strip() for line in text.split("\n") if line.strip()]
    if not 0 < len(lines) <= MAX_SECRETS or not all(line.isprintable() for line in lines):
        raise ValueError(f"expected 1 to {MAX_SECRETS} lines of text, each with one secret")
    return tuple(line.encode() for line in lines)


def check_secrets(hooks: Mapping[str, Hook]) -> tuple[dict[str, SetupParts], tuple[Problem, ...]]:
    """The setup of each of these signed hooks, given by job, and a problem for each whose secret this node lacks."""
    setups: dict[str, SetupParts] = {}
    problems = []
    for job, hook in hooks.items():
        setups[job] = {"signature": str(hook.signature), "usable": False}
        try:
            setups[job].update(secret=load_keys(hook), usable=True)
        except WebhookError as error:
            text = f"The hook of job '{job}' refuses all requests at this node: {error}"
            problems.append(Problem(text, ProblemKind.HOOK_SECRET, name=job))
    return setups, tuple(problems)
