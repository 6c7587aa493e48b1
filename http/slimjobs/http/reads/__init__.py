"""Keeps reads cheap, and behind the commands. It applies to the routes that are declared as `shared`.

    request -> is there a current response? -> is an equal request building one? -> wait for a turn -> handler

- `sharing`: equal requests of callers with equal rights get the same response, which is built once for a log index.
- `turns`: a route builds a few responses at a time, and pauses after a large one while commands arrive.
"""
