"""Request bodies that take the most memory for their length, and the jobs that they need."""

import hashlib
import json
from itertools import product
from typing import NamedTuple

from slimjobs.core.node.backups.document import checksum
from tests.support.hook_senders import form, github

BODY_BYTES, BATCH_BYTES = 256 << 10, 1 << 20
MAX_RUNS = 10_000
NAMES = ["".join(pair) for pair in product("abcdefghij", repeat=2)]
WAITS = {"Image": "example/app:1", "Command": ["true"], "DependsOn": ["absent"], "Visibility": "Public"}
DECLARED = {"Parameters": {name: {} for name in NAMES}}
HOOK = {"When": {"/ref": "main"}, "Parameters": {"aa": "/last", "ab": "/values/999/a/b"}}
JOBS = {
    "w": WAITS | DECLARED | {"TtlSecondsAfterFinished": 3600},
    "g": {"GroupOf": ["w"], "Visibility": "Public"} | DECLARED,
    "choice": WAITS | {"Parameters": {"A": {"Enum": [name * 100 for name in NAMES[:20]]}}},
    "choices": {"GroupOf": ["choice"], "Visibility": "Public"},
    "needy": WAITS | {"Parameters": {name: {"Required": True} for name in NAMES}},
    "unsigned": WAITS | DECLARED | {"Hook": HOOK},
    "signed": WAITS | DECLARED | {"Hook": HOOK | {"Signature": "GitHub", "SecretVariable": "HOOK_SECRET"}},
}

# Python shares strings of one character, so those of two cost the most.
OVERRIDES = {
    "arguments": {"Args": ["ab"] * 1000},
    "numbers": {"Args": [10] * 1000},
    "parameters": {"Parameters": dict.fromkeys(NAMES, 10)},
    "variables": {"Environments": [{"name": f"{name}_", "value": "ab"} for name in NAMES]},
    "wide text": {"Args": ["\N{ROCKET}" + "a" * 3000]},
    "nothing": {},
}
JUNK = {"zeros": 0, "objects": {"": 0}, "nested arrays": json.loads("[" * 20 + "]" * 20)}


class Case(NamedTuple):
    label: str
    target: str
    body: bytes
    headers: dict | None = None


def compact(value):
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False).encode()


def filling(size, value, limit=MAX_RUNS):
    """As many copies of a value as fit into a body of this size."""
    return [value] * min((size - 300) // (len(compact(value)) + 1) or 1, limit)


def backup(schedules):
    digest = checksum(map(compact, schedules))
    return compact({"Format": 3, "Cluster": "c", "Index": 1, "Time": 1, "Sha256": digest, "Schedules": schedules})


def valid_cases(size):
    """Bodies of about this size with which the routes enqueue runs or restore schedules."""
    variables = [{"name": f"v{number}", "value": "ab"} for number in range(1000)]
    single = OVERRIDES["numbers"] | OVERRIDES["parameters"] | {"Environments": variables}
    yield Case("run", "/job/w", compact(single))
    yield Case("schedule", "/job-schedules/w", compact({"Schedule": "0 0 29 2 *", **single}))
    inheriting = OVERRIDES["parameters"] | {"Items": [{}] * (size // 820)}
    yield Case("group with inherited parameters", "/job/g", compact(inheriting))
    for label, overrides in OVERRIDES.items():
        lines, items = filling(size, {"Name": "w", **overrides}), compact({"Items": filling(size, overrides)})
        yield Case(f"batch with {label}", "/jobs", compact(lines))
        yield Case(f"lines with {label}", "/jobs", b"\n".join(map(compact, lines)))
        yield Case(f"group with {label}", "/job/g", items)
        yield Case(f"dry run with {label}", "/dry-run/g", items)
        schedule = {"Id": "a" * 16, "Job": "w", "Schedule": "0 0 29 2 *", "TimeZone": "UTC", **overrides}
        schedules = [each | {"Id": _id(label, size, at)} for at, each in enumerate(filling(size, schedule))]
        yield Case(f"backup with {label}", "/cluster/restore", backup(schedules))


def invalid_cases(size):
    """Bodies of about this size with the most or the longest errors."""
    yield Case("wrong choices", "/job/choices", compact({"Items": filling(size, {"Parameters": {"A": 1}})}))
    yield Case("missing parameters", "/jobs", compact(filling(size, {"Name": "needy"})))
    yield Case("unknown keys", "/jobs", compact(filling(size, dict.fromkeys(NAMES, 0))))
    yield Case("unknown items", "/job/g", compact({"Items": filling(size, {"Name": "x"})}))
    yield Case("lines without JSON", "/jobs", b"x\n" * min(size // 2, MAX_RUNS))
    for label, value in JUNK.items():
        values = filling(size, value, size)
        yield Case(f"batch of {label}", "/jobs", compact([values]))
        yield Case(f"backup of {label}", "/cluster/restore", backup(values))
        yield Case(f"schedule of {label} in a backup", "/cluster/restore", backup([{"Args": values}]))


def hook_cases():
    """Deliveries of nearly the largest size, each of which starts a run. In a form, punctuation takes three bytes."""
    for label, value in (JUNK | {"wide text": "\N{ROCKET}" + "a" * 3000}).items():
        for encode in (bytes, form):
            count = (BATCH_BYTES - 300) // (len(encode(compact(value) + b",")) - len(encode(b"")))
            yield from _deliveries(label, encode(compact({"ref": "main", "values": [value] * count, "last": 1})))
    yield from _deliveries("keys", compact(dict.fromkeys(range(BATCH_BYTES // 10 - 1000), 0) | {"ref": "main"}))


def _deliveries(label, body):
    return Case(label, "/hooks/unsigned", body), Case(label, "/hooks/signed", body, github(body))


def _id(*parts):
    return hashlib.sha256(repr(parts).encode()).hexdigest()[:16].translate(str.maketrans("0189", "wxyz"))
