"""Derives the status of a run from its Job and its pods. Pure.

`ownership` drops the objects of other clusters, and `object_cache` keeps the `summaries` of ours. `phases` turns a Job
and its pods into an `ObservedJob`. Each of the other modules answers one question for it.
"""
