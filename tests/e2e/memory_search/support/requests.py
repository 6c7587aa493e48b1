"""Random requests for the operations of an OpenAPI document, with any of their parameters and media types."""

import random
import time
from dataclasses import dataclass, field
from urllib.parse import quote, urlencode

from tests.compatibility.openapi_changes import operations, resolve
from tests.e2e.memory_search.support.shapes import BodyGenerator, Shape

SIZES = (16_000, 256 << 10, 256 << 10, 1 << 20)
"""Of bodies. The larger ones are the default limits of a trigger and of a batch."""
EXPORTED_ROWS = 1000
"""Further pages of an export take time, but no more memory."""
WAITING = {"follow": "true", "wait": 60, "Accept": "text/event-stream"}
"""With these values, a response may not end for a long time. Only `waiting` uses them."""
PARAMETER_CHANCE = 0.3
HEAD_CHANCE = 0.1


@dataclass(frozen=True)
class Request:
    method: str
    target: str
    body: bytes | None = field(default=None, repr=False)
    shape: Shape | None = None
    headers: dict = field(default_factory=dict)
    operation: tuple | None = None

    def __str__(self):
        body = f" {self.body[:50]!r} of {len(self.body)} bytes, {self.shape}" if self.body else ""
        return f"{self.method} {self.target[:120]} {self.headers or ''}{body}"


class RequestGenerator:
    """`subjects` are the pairs of a job and an id that requests refer to. The caller adds those that it creates."""

    def __init__(self, document, chance, jobs):
        self._document, self._chance, self._jobs = document, chance, jobs
        self._operations = operations(document)
        self.subjects = [(job, "a" * 16) for job in jobs]

    def with_body(self):
        """A request with a large body, for any operation that takes one."""
        key = self._chance.choice([key for key, each in self._operations.items() if "requestBody" in each])
        job, shape = self._chance.choice(self._jobs), Shape.draw(self._chance, SIZES)
        schema = self._operations[key]["requestBody"]["content"]["application/json"]["schema"]
        body = BodyGenerator(self._document, shape, {"Name": job, "Schedule": "0 0 29 2 *"}).body(schema)
        path = quote(shape.text(self._chance.choice((1, 4000))), safe="")
        # The parameters have their own generator, so that a new one does not change the bodies of a seed.
        target, headers = self._draw(key, (job, path), {}, random.Random(shape.seed))
        return Request(key[0], target, body, shape, headers, key)

    def reads(self):
        """Every read, in each of its formats, in random order. Some are also made with HEAD."""
        found = [
            self._without_body(key, {"format": chosen, "limit": chosen and EXPORTED_ROWS})
            for key in self._operations
            if key[0] == "GET" or (key[0] == "HEAD" and self._chance.random() < HEAD_CHANCE)
            for chosen in self._parameters(key).get("format", {}).get("schema", {}).get("enum", [None])
        ]
        return self._chance.sample(found, len(found))

    def actions(self):
        """Every change without a body, in random order."""
        found = [
            self._without_body(key, {"job": self._jobs[0]})
            for key, operation in self._operations.items()
            if key[0] in ("POST", "PUT", "DELETE") and "requestBody" not in operation
        ]
        return self._chance.sample(found, len(found))

    def waiting(self):
        """A request for every operation whose response can wait for something to happen."""
        return [
            self._without_body(key, {name: value})
            for key in self._operations
            for name, value in WAITING.items()
            if name in (parameters := self._parameters(key))
            and value in parameters[name]["schema"].get("enum", [value])
        ]

    def _parameters(self, key):
        """Those of the query and the headers, by name. `Accept` chooses among the media types of the response."""
        operation = self._operations[key]
        listed = [resolve(self._document, each) for each in operation.get("parameters", ())]
        if len(types := resolve(self._document, operation["responses"].get("200", {})).get("content", ())) > 1:
            listed.append({"name": "Accept", "in": "header", "schema": {"enum": [*types]}})
        return {each["name"]: each for each in listed if each["in"] != "path"}

    def _without_body(self, key, given):
        target, headers = self._draw(key, self._chance.choice(self.subjects[-50:]), given, self._chance)
        return Request(key[0], target, headers=headers, operation=key)

    def _draw(self, key, subject, given, chance):
        """A target and headers. Parameters with free text are rare, since most are filters that match little."""
        parameters, drawn = self._parameters(key), {"query": {}, "header": {}}
        texts = [name for name, each in parameters.items() if not _listed_values(each["schema"])]
        for name, parameter in parameters.items():
            values = _listed_values(parameter["schema"]) or [_text_value(parameter, *subject, chance)]
            values = [each for each in values if each != WAITING.get(name)]
            likelihood = 1 if parameter.get("required") else PARAMETER_CHANCE / (len(texts) if name in texts else 1)
            if value := given.get(name):
                drawn[parameter["in"]][name] = str(value)
            elif values and chance.random() < likelihood:
                drawn[parameter["in"]][name] = str(chance.choice(values))
        job, identifier = subject
        path = key[1].format(name=job, id=identifier, pool="heavy", folder="lib", file="all.js")
        return f"{path}?{urlencode(drawn['query'])}", drawn["header"]


def _listed_values(schema):
    """The values to try of an integer, a switch or a choice."""
    if schema.get("type") == "integer":
        return [schema.get("minimum", 1), min(schema.get("maximum", 1000), 1000)]
    return ["true", "false"] if schema.get("type") == "boolean" else schema.get("enum", [])


def _text_value(parameter, job, identifier, chance):
    """A value that refers to something that exists, or else the document's example."""
    if parameter["schema"].get("format") == "instant":
        return int(time.time() * 1000)
    known = {"job": job, "q": "a", "Idempotency-Key": chance.getrandbits(64)}
    known |= dict.fromkeys(("id", "run", "group"), identifier)
    return known.get(parameter["name"], parameter["example"])
