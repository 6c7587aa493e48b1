"""Metrics derived from the log, and therefore equal on every node. `http` renders them; nothing here does I/O.

Reading order: `counters` (updated by the fold), `gauges` (computed from the state on request).
"""
