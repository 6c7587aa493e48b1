"""Frees the annotations and docstrings of each module as soon as it is imported. This saves a node 6 MiB.

The next module reuses the freed memory. After the last import it would be too late, since CPython cannot return small
blocks to the system. The image's bytecode lacks these parts from the start (`compile_lean.py`), which saves more, but
an installed package may have nowhere to write bytecode.
"""

from __future__ import annotations

from contextlib import suppress
from importlib.machinery import SourceFileLoader
from types import FunctionType, ModuleType
from typing import Final

_MIN_DOCSTRING: Final = 250
"""Freeing a function's docstring takes a copy of its code, which costs about this many bytes."""


def strip_later_imports() -> None:
    """Strip every module that is imported from now on. A module can still read its own parts while it loads."""
    execute = SourceFileLoader.exec_module

    def execute_and_strip(loader: SourceFileLoader, module: ModuleType) -> None:
        execute(loader, module)
        namespace = vars(module)
        for name in ("__annotate__", "__annotations__", "__conditional_annotations__"):
            namespace.pop(name, None)
        namespace["__doc__"] = ""  # libraries format and extend docstrings, which would fail with None
        _strip_members(module, module.__name__, set())

    SourceFileLoader.exec_module = execute_and_strip  # type: ignore[method-assign, assignment]


def _strip_members(owner: ModuleType | type, module: str, seen: set[int]) -> None:
    """Strip the functions and classes that `module` defines. The annotations of a class stay: they are its fields."""
    for member in list(vars(owner).values()):
        kind = type(member)  # `isinstance` would ask a proxy for its object
        if kind is FunctionType:
            _strip_function(member, module)
        elif kind is property:
            _strip_function(member.fget, module)
            _strip_function(member.fset, module)
        elif kind is classmethod or kind is staticmethod:
            _strip_function(member.__func__, module)
        elif issubclass(kind, type) and vars(member).get("__module__") == module and id(member) not in seen:
            seen.add(id(member))
            _strip_class(member, module)
            _strip_members(member, module, seen)


def _strip_class(cls: type, module: str) -> None:
    is_ours = module.startswith("slimjobs.")  # the OpenAPI document describes our structs and enums by their docstrings
    if not is_ours and type(vars(cls).get("__doc__")) is str:
        with suppress(TypeError):  # a type that is written in C
            type.__setattr__(cls, "__doc__", "")


def _strip_function(function: object, module: str) -> None:
    if type(function) is not FunctionType or function.__module__ != module:
        return
    function.__annotate__ = None
    docstring, code = function.__doc__, function.__code__
    if type(docstring) is str and len(docstring) > _MIN_DOCSTRING:
        function.__doc__ = ""
        if code.co_consts and code.co_consts[0] is docstring:
            function.__code__ = code.replace(co_consts=("", *code.co_consts[1:]))
