"""Keeps the notifications that webhooks have not received yet, and what is needed to decide on further ones.

When a run ends or a scheduled time is skipped, the fold of that event adds a notification for each subscribed webhook.
It stays in the state until the leader records that it was delivered or given up, so a new leader sends what the old one
did not. The state has no URL or secret of a webhook. Begin with `tables` and `run_folds`.

A webhook can also subscribe to `Faults`: the alerts that the leader writes about everything that is wrong. For these,
`faults` remembers what was reported.
"""
