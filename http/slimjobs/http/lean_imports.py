"""Imports the web framework without the modules that a node never uses. Call it before the rest of this package."""

from __future__ import annotations

import sys
from types import ModuleType
from typing import Final, NoReturn

UNUSED_BY_SERVER: Final = (
    "jinja2",
    "h2",
    "h2.events",
    "hypercorn.asyncio",
    "hypercorn.protocol.h2",
    "hypercorn.protocol.ws_stream",
    "hypercorn.trio.run",
    "http.server",
    "importlib.metadata",
    "itsdangerous",
    "aiofiles",
    "aiofiles.base",
    "aiofiles.threadpool.binary",
    "code",
    "difflib",
    "logging.config",
    "multiprocessing.synchronize",
    "quart.testing",
    "quart_trio.testing",
    "socketserver",
    "tomllib",
    "werkzeug.serving",
    "werkzeug.test",
    "wsgiref.simple_server",
)
"""Imported for templates, WebSockets, sessions, plugins, files, and servers and clients that a node never uses: 8 MiB.

`code` is for Quart's shell, and `difflib` for the errors of `url_for`. HTTP/2 is loaded by its first connection.
"""

_FRAMEWORK: Final = frozenset({"flask", "hypercorn", "prometheus_client", "quart", "quart_trio", "werkzeug"})


class _Unavailable:
    """Stands for any name of a placeholder module. It can be imported and subclassed, but not called."""

    def __new__(cls, *_: object, **__: object) -> NoReturn:
        raise RuntimeError(f"{cls.__module__}.{cls.__name__} is not loaded in a node; see slimjobs.http.lean_imports")


class _Placeholder(ModuleType):
    def __getattr__(self, name: str) -> type:
        if name.startswith("__"):
            raise AttributeError(name)
        return type(name, (_Unavailable,), {"__module__": self.__name__})


def import_web_framework() -> None:
    """Import Quart, Hypercorn and the Prometheus client with placeholders. Later imports get the real modules."""
    hidden = [name for name in UNUSED_BY_SERVER if name not in sys.modules]
    before = {*sys.modules, *hidden}
    sys.modules.update({name: _Placeholder(name) for name in hidden})
    try:
        import hypercorn.protocol  # noqa: F401
        import prometheus_client  # noqa: F401
        import quart_trio  # noqa: F401
    except Exception:  # noqa: BLE001 - this version needs a hidden module, so let it be imported again normally
        hidden += [name for name in sys.modules.keys() - before if name.partition(".")[0] in _FRAMEWORK]
    finally:
        for name in hidden:
            del sys.modules[name]
