"""Reads jobs, schedules and settings from text, and renders jobs as JSON again.

A job's fields arrive in the configuration, request bodies, CronJobs and backups. All of them take one path:

    text -> `core.json` -> a tree with locations -> readers -> `Definition`, `Overrides` -> `rendering` -> JSON

A *reader* is a function that takes a location in the tree and returns a value. For invalid input it reports an error at
that location and returns None, so one pass finds every error. `readers` has the general ones. `job_fields` is the table
that gives each field its key and its reader, and `jobs` reads a whole configuration. Input that is valid but probably a
mistake gets `job_warnings`, each with a `severity`. `texts` tells JSON from YAML, and `schema` describes the
configuration to editors. `proposal_cost` estimates the memory that a configuration takes on its way into the log.

A node's own settings are separate: flat strings from variables and flags, declared in the table in `settings`.

The package is pure: callers pass in the text, the environment and the facts about the `host`. This module exports
nothing, so that importing `quantities` does not load the rest.
"""
