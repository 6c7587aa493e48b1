"""Counters and gauges that follow from the log."""
