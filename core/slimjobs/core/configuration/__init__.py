"""Reads jobs, schedules and settings from text, and renders jobs as JSON again.

A job's fields arrive in the configuration, request bodies, CronJobs and backups. All of them take one path:

    text -> `core.json` -> a tree with locations -> readers -> `Definition`, `Overrides` -> `rendering` -> JSON

A *reader* is a function that takes a location in the tree and returns a value. For invalid input it reports an error at
that location and returns None, so one pass finds every error. `readers` has the general ones.

- `fields/` has the table of a job's fields, with their readers and their JSON.
- `document/` reads a whole configuration: its jobs, schedules and services.
- `advice/` warns about input that is valid but probably a mistake. Each warning has a `severity`.
- `shell/` reads the script in a command such as `[sh, -c, ...]`.
- `cron/` computes when a schedule is due, and `schema/` describes the configuration to editors.
- `settings/` reads a node's own settings, which are flat strings from variables and flags.

The package is pure: callers pass in the text, the environment and the facts about the `host`. This module exports
nothing, so that importing `quantities` does not load the rest.
"""
