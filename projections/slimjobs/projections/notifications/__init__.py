"""Notifications in the state: `tables` keeps those that are not delivered yet, and `folds` creates and ends them.

Like all projections, this package is pure. It knows the names of webhooks, but no URL and no secret.
"""
