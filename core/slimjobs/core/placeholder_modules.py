"""Keeps a library from loading modules that it imports, but that a node never uses. This saves memory.

While the library is imported, `sys.modules` holds a placeholder for each such module. The library keeps the
placeholder, and later imports get the real module.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from types import ModuleType
from typing import NoReturn


@contextmanager
def placeholders_for(names: Iterable[str]) -> Iterator[None]:
    """Inside this block, importing one of these modules gives a placeholder, unless the module is already loaded."""
    hidden = set(names) - sys.modules.keys()
    sys.modules.update({name: _Placeholder(name) for name in hidden})
    try:
        yield
    finally:
        for name in hidden:
            del sys.modules[name]


class _WithAnyAttribute(type):
    """The metaclass of placeholders. A subclass may take an attribute from its base class while it is defined."""

    def __getattr__(cls, name: str) -> type:
        if name.startswith("_"):
            raise AttributeError(name)
        return cls


class _Unavailable(BaseException, metaclass=_WithAnyAttribute):
    """Stands for any name of a placeholder module. It can be imported, subclassed and caught, but not called."""

    def __new__(cls, *_: object, **__: object) -> NoReturn:
        raise RuntimeError(f"{cls.__module__}.{cls.__name__} is not loaded in a node; see {__name__}")


class _Placeholder(ModuleType):
    def __getattr__(self, name: str) -> object:
        if name.startswith("__"):
            raise AttributeError(name)
        return type(name, (_Unavailable,), {"__module__": self.__name__})
