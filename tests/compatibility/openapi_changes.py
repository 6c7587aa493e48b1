"""Finds the changes to an OpenAPI document that break a client written against an earlier one.

A request schema may only accept more. A response schema keeps its types and required keys, and may gain keys and enum
values, or rule out null. Descriptions and examples are free, and a default may move into the description. Two patterns
cannot be ordered by inspection, so a changed one is reported, unless that of a request only gains an alternative, or
words in a group such as (A|B).
"""

import json
import re

_ANNOTATIONS = {"description", "title", "example", "examples", "deprecated"}
_UPPER_BOUNDS = {"maximum", "exclusiveMaximum", "maxLength", "maxItems", "maxProperties"}
_LOWER_BOUNDS = {"minimum", "exclusiveMinimum", "minLength", "minItems", "minProperties"}
_SUBSCHEMAS = {"items", "additionalProperties", "propertyNames"}
_NULL = {"type": "null"}
_METHODS = {"get", "head", "post", "put", "patch", "delete", "options"}


def resolve(document, node):
    """The object that `node` refers to, or `node` itself."""
    if "$ref" not in node:
        return node
    _, _, section, name = node["$ref"].split("/")
    return document["components"][section][name]


def operations(document):
    return {
        (method.upper(), path): operation
        for path, item in document["paths"].items()
        for method, operation in item.items()
        if method in _METHODS
    }


def breaking_changes(old, new):
    """One line for each change, with its location."""
    missing = [
        f"components.{section}.{name}: removed"
        for section in ("schemas", "securitySchemes")
        for name in old["components"][section]
        if name not in new["components"].get(section, {})
    ]
    return missing + sorted(set(_Comparison(old, new).changes()))


def _as_set(value):
    return set(value) if isinstance(value, list) else {value}


def _with_default(schema):
    """The schema with its default as a keyword, wherever it is stated. A default of null counts as none."""
    stated = re.search(r"Default: `(.*)`\.$", schema.get("description", ""))
    default = json.loads(stated[1]) if stated else schema.get("default")
    others = {key: value for key, value in schema.items() if key != "default"}
    return others if default is None else {**others, "default": default}


def _without_null(schema):
    others = [each for each in schema["anyOf"] if each != _NULL]
    rest = {key: value for key, value in schema.items() if key != "anyOf"}
    return rest | (others[0] if len(others) == 1 else {"anyOf": others})


class _Comparison:
    def __init__(self, old, new):
        self._old, self._new = old, new
        self._named_results = {}

    def changes(self):
        if any(each not in self._new.get("security", [{}]) for each in self._old["security"]):
            yield "security: an alternative was removed"
        current = operations(self._new)
        for key, operation in operations(self._old).items():
            if key in current:
                yield from self._operation(operation, current[key], " ".join(key))
            else:
                yield f"{' '.join(key)}: removed"
        for name, item in self._old.get("webhooks", {}).items():
            if name in self._new.get("webhooks", {}):
                yield from self._webhook(item["post"], self._new["webhooks"][name]["post"], f"webhook {name}")
            else:
                yield f"webhook {name}: removed"

    def _webhook(self, old, new, where):
        """The service sends this request, so its headers and its body are judged like those of a response."""
        if old["operationId"] != new.get("operationId"):
            yield f"{where}: operationId changed"
        old_request = old["requestBody"] | {"headers": self._parameters(self._old, old)}
        new_request = new["requestBody"] | {"headers": self._parameters(self._new, new)}
        yield from self._response(old_request, new_request, where)
        for status in old["responses"].keys() - new["responses"].keys():
            yield f"{where} {status}: removed"

    def _operation(self, old, new, where):
        if old["operationId"] != new.get("operationId"):
            yield f"{where}: operationId changed"
        old_parameters, new_parameters = self._parameters(self._old, old), self._parameters(self._new, new)
        for name, parameter in new_parameters.items():
            if parameter.get("required") and not old_parameters.get(name, {}).get("required"):
                yield f"{where} {name}: now required"
        yield from self._with_schemas(old_parameters, new_parameters, where, is_request=True)

        old_body, new_body = old.get("requestBody", {}), new.get("requestBody", {})
        if new_body.get("required") and not old_body.get("required"):
            yield f"{where} body: now required"
        yield from self._with_schemas(old_body.get("content", {}), new_body.get("content", {}), where, is_request=True)

        for status, response in old["responses"].items():
            if status in new["responses"]:
                pair = resolve(self._old, response), resolve(self._new, new["responses"][status])
                yield from self._response(*pair, f"{where} {status}")
            else:
                yield f"{where} {status}: removed"

    @staticmethod
    def _parameters(document, operation):
        resolved = (resolve(document, each) for each in operation.get("parameters", []))
        return {f"{each['in']} {each['name']}": each for each in resolved}

    def _response(self, old, new, where):
        old_headers = {name: resolve(self._old, each) for name, each in old.get("headers", {}).items()}
        new_headers = {name: resolve(self._new, each) for name, each in new.get("headers", {}).items()}
        for name, header in new_headers.items():
            if old_headers.get(name, {}).get("required") and not header.get("required"):
                yield f"{where} {name}: now optional"
        yield from self._with_schemas(old_headers, new_headers, where, is_request=False)
        yield from self._with_schemas(old.get("content", {}), new.get("content", {}), where, is_request=False)

    def _with_schemas(self, old, new, where, is_request):
        """Compare parameters, headers or media types by name."""
        for name, each in old.items():
            if name in new:
                yield from self._schema(
                    each.get("schema", {}), new[name].get("schema", {}), f"{where} {name}", is_request
                )
            else:
                yield f"{where} {name}: removed"

    def _schema(self, old, new, where, is_request):
        old, new = ({} if each is True else each for each in (old, new))
        if old is False:
            return  # nothing was allowed here, so anything is growth
        if new is False:
            yield f"{where}: no longer allowed"
            return
        old, new = _with_default(old), _with_default(new)
        if not is_request and _NULL in old.get("anyOf", ()) and _NULL not in new.get("anyOf", ()):
            old = _without_null(old)
        if is_request and "anyOf" in new and "anyOf" not in old:
            shared = {key: old[key] for key in old if key in new}
            old = {**shared, "anyOf": [{key: old[key] for key in old if key not in shared}]}
        for keyword in (old.keys() | new.keys()) - _ANNOTATIONS:
            yield from self._keyword(keyword, old, new, where, is_request)

    def _keyword(self, keyword, old_schema, new_schema, where, is_request):
        old, new = old_schema.get(keyword), new_schema.get(keyword)
        changed = f"{where}: {keyword} changed from {old} to {new}"
        if keyword == "pattern" and is_request and old and _accepts_more(old, new or ""):
            return
        if keyword == "properties":
            for name, schema in (old or {}).items():
                if name in (new or {}):
                    yield from self._schema(schema, new[name], f"{where}.{name}", is_request)
                else:
                    yield f"{where}.{name}: removed"
        elif keyword == "required":
            before, after = set(old or []), set(new or [])
            for name in after - before if is_request else before - after:
                yield f"{where}.{name}: now {'required' if is_request else 'optional'}"
        elif keyword in _SUBSCHEMAS:
            pair = old_schema.get(keyword, {}), new_schema.get(keyword, {})
            yield from self._schema(*pair, f"{where}.{keyword}", is_request)
        elif keyword not in old_schema:  # a new constraint
            if is_request and keyword != "default":
                yield changed
        elif keyword not in new_schema:  # a constraint that was lifted
            if not is_request or keyword in ("$ref", "default"):
                yield changed
        elif keyword == "$ref" and old == new:
            yield from self._named_schema(old, is_request)
        elif keyword == "not":  # it may be spelled differently, but must exclude the same values
            for pair in (old, new), (new, old):
                yield from self._schema(*pair, f"{where}.not", is_request=True)
        elif keyword in ("anyOf", "oneOf", "allOf"):
            yield from self._alternatives(keyword, old, new, where, is_request)
        elif not self._value_is_compatible(keyword, old, new, is_request):
            yield changed

    def _named_schema(self, reference, is_request):
        if reference.rpartition("/")[2] not in self._new["components"]["schemas"]:
            return []  # `breaking_changes` reports the removal
        key = reference, is_request
        if key not in self._named_results:
            self._named_results[key] = []  # ends the recursion of a schema that refers to itself
            pair = resolve(self._old, {"$ref": reference}), resolve(self._new, {"$ref": reference})
            self._named_results[key] = list(self._schema(*pair, reference.rpartition("/")[2], is_request))
        return self._named_results[key]

    def _alternatives(self, keyword, old, new, where, is_request):
        for schema in old:
            results = [list(self._schema(schema, candidate, where, is_request)) for candidate in new]
            yield from min(results, key=len)
        # A further part of allOf narrows a request; a further alternative widens a response.
        if len(new) > len(old) and is_request == (keyword == "allOf"):
            yield f"{where}: {keyword} grew"

    @staticmethod
    def _value_is_compatible(keyword, old, new, is_request):
        if keyword == "enum":
            return all(value in new for value in old)
        if keyword == "type":
            return _as_set(old) <= _as_set(new) if is_request else _as_set(old) == _as_set(new)
        if keyword in _UPPER_BOUNDS:
            return new >= old
        if keyword in _LOWER_BOUNDS:
            return new <= old
        return old == new


def _accepts_more(old, new):
    before, after = (re.split(r"\((\w+(?:\|\w+)+)\)", each) for each in (old, new))
    if before[::2] != after[::2] or "(?" in old:  # in a negative lookaround, more words accept less
        return new.startswith(f"{old}|")
    return all(set(was.split("|")) <= set(now.split("|")) for was, now in zip(before[1::2], after[1::2], strict=True))
