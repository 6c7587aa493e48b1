"""Decisions about a run, from its trigger to its expiry."""
