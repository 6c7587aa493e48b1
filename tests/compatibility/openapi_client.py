"""An HTTP client that was written against the OpenAPI document of the last release."""

import json
import re
from urllib.parse import urlencode

import jsonschema_rs

from slimjobs.http.openapi.document import document as current_document
from tests.compatibility.intended_breaks import INTENDED_BREAKS
from tests.compatibility.openapi_changes import operations, resolve
from tests.compatibility.releases import LAST_RELEASE


def document_of_clients():
    """The released document. If a break in it is intended, clients take its upgrade step, and follow the new one."""
    return json.loads(current_document()) if INTENDED_BREAKS["openapi"] else LAST_RELEASE.load("openapi.json")


def request_parts(document):
    """Every operation, parameter and key of a request body."""
    parts = set()
    for key, operation in operations(document).items():
        parts |= {key, *((*key, each["name"]) for each in operation.get("parameters", []))}
        if "requestBody" in operation:
            schema = operation["requestBody"]["content"]["application/json"]["schema"]
            properties = resolve(document, schema.get("items", schema)).get("properties", ())
            parts |= {(*key, "body", name) for name in properties}
    return parts


def validate_notifications(bodies):
    """Check the bodies as a receiver would that knows only the `webhooks` of the document."""
    document = document_of_clients()
    for body in bodies:
        schema = document["webhooks"][body["type"]]["post"]["requestBody"]["content"]["application/json"]["schema"]
        jsonschema_rs.validate({**schema, "components": document["components"]}, body)


class ReleasedClient:
    """A client that knows only the OpenAPI document. It checks each response and records what it used."""

    def __init__(self, node):
        self.node = node
        self._document = document_of_clients()
        self._operations = operations(self._document)
        self._used = set()

    def call(self, method, template, status, parameters=None, body=None):
        """Send a request; a GET is followed by the same HEAD, and every request by OPTIONS."""
        response = self._send(method, template, parameters or {}, body)
        assert response.status == status, response.text
        if method == "GET":
            head = self._send("HEAD", template, parameters or {}, None)
            assert (head.status, head.headers["Content-Type"]) == (status, response.headers["Content-Type"])
        in_path = {name: value for name, value in (parameters or {}).items() if f"{{{name}}}" in template}
        assert method in re.split(r",\s*", self._send("OPTIONS", template, in_path, None).headers["Allow"])
        return response

    def unused(self):
        """The released parts of requests that still exist, and that no call has used."""
        return (request_parts(LAST_RELEASE.load("openapi.json")) & request_parts(self._document)) - self._used

    def _send(self, method, template, parameters, body):
        operation = self._operations[method, template]
        location = {each["name"]: each["in"] for each in operation.get("parameters", [])}
        query = urlencode({name: value for name, value in parameters.items() if location[name] == "query"})
        headers = {name: value for name, value in parameters.items() if location[name] == "header"}
        target = template.format_map(parameters) + (f"?{query}" if query else "")
        response = self.node.request(method, target, body, headers=headers)

        documented = resolve(self._document, operation["responses"][str(response.status)])
        for name, header in documented.get("headers", {}).items():
            assert name in response.headers or not resolve(self._document, header)["required"], (target, name)
        if response.text:
            schema = documented["content"][response.headers.get_content_type()].get("schema", {})
            jsonschema_rs.validate({**schema, "components": self._document["components"]}, response.body)

        sent = json.loads(body) if isinstance(body, bytes) else body or {}
        keys = sent[0] if isinstance(sent, list) else sent
        self._used |= {(method, template), *((method, template, name) for name in parameters)}
        self._used |= {(method, template, "body", key) for key in keys}
        return response
