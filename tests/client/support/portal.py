"""`AsyncClient` behind blocking methods, so that the same tests run against both clients."""

import inspect
from functools import partial

_END = object()


class ThroughPortal:
    """Runs each call as a task in the event loop of an AnyIO portal. Many threads thus make many tasks."""

    def __init__(self, portal, client):
        self._portal, self._client = portal, client

    def __getattr__(self, name):
        member = getattr(self._client, name)
        return partial(self._call, member) if inspect.ismethod(member) else member

    def _call(self, method, /, *arguments, **options):
        result = self._portal.call(partial(method, *arguments, **options))
        return self._iterate(result) if inspect.isasyncgen(result) else result

    def _iterate(self, generator):
        try:
            while (item := self._portal.call(anext, generator, _END)) is not _END:
                yield item
        finally:
            self._portal.call(generator.aclose)
