"""The search sends every parameter of the OpenAPI document, so that a new one cannot be left out."""

import json
import random
from urllib.parse import parse_qs, urlsplit

from slimjobs.http.openapi.document import document
from tests.compatibility.openapi_changes import operations, resolve
from tests.e2e.memory_search.support import requests


def test_every_parameter_and_media_type_is_sent(monkeypatch):
    monkeypatch.setattr(requests, "PARAMETER_CHANCE", 1000)
    monkeypatch.setattr(requests, "HEAD_CHANCE", 1)
    monkeypatch.setattr(requests, "SIZES", (100,))
    described = json.loads(document())
    generator, sent = requests.RequestGenerator(described, random.Random(0), ["job"]), set()
    drawn = [generator.with_body() for _ in range(200)]
    for _ in range(30):
        drawn += (*generator.reads(), *generator.actions(), *generator.waiting())
    for request in drawn:
        query = parse_qs(urlsplit(request.target).query, keep_blank_values=True)
        names = (*query, *request.headers, request.headers.get("Accept"))
        sent |= {(request.operation, name) for name in names}

    expected = set()
    for key, operation in operations(described).items():
        parameters = (resolve(described, each) for each in operation.get("parameters", ()))
        expected |= {(key, each["name"]) for each in parameters if each["in"] != "path"}
        if len(types := operation["responses"].get("200", {}).get("content", ())) > 1:
            expected |= {(key, each) for each in types}
    assert len(expected) > 100
    assert expected - sent == set()
    assert any("follow=true" in each.target for each in drawn)
