"""Decisions about schedules: adding, firing and restoring them."""
