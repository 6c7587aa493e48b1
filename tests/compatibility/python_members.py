"""Lists the public members and parameters of exported Python names. Runs against any release."""

import importlib
import inspect


def members(names):
    """Map each name of a `python.json`, and each public member of its classes, to its parameters.

    A parameter is `[name, kind, has_default]`. A name that is not callable has None.
    """
    found = {}
    for module, exported in names.items():
        for name in exported:
            value = getattr(importlib.import_module(module), name)
            found[f"{module}.{name}"] = _parameters(value)
            if inspect.isclass(value):
                for base in reversed([base for base in value.__mro__ if _is_ours(base)]):
                    for member in sorted(member for member in vars(base) if not member.startswith("_")):
                        found[f"{module}.{name}.{member}"] = _parameters(getattr(value, member))
    return found


def accepts_released_calls(released, current):
    """Whether the old parameters keep their names, kinds, positions and defaults, and new ones are optional."""
    if released is None or current is None:
        return released is None
    by_name = {name: (kind, has_default) for name, kind, has_default in current}
    for position, (name, kind, had_default) in enumerate(released):
        if by_name.pop(name, None) not in {(kind, had_default), (kind, True)}:
            return False
        if kind != "KEYWORD_ONLY" and current[position][0] != name:
            return False
    return all(has_default for _, has_default in by_name.values())


def _is_ours(value):
    return value.__module__.startswith("slimjobs.")


def _parameters(value):
    is_struct = inspect.isclass(value) and hasattr(value, "__struct_fields__")
    if inspect.isclass(value) and not is_struct and _is_ours(value):
        value = vars(value).get("__init__")
    if not (is_struct or inspect.isfunction(value) or inspect.ismethod(value)) or not _is_ours(value):
        return None
    parameters = inspect.signature(value).parameters.values()
    return [[each.name, each.kind.name, each.default is not each.empty] for each in parameters if each.name != "self"]
