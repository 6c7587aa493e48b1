"""Warnings about a configuration that is accepted, but will probably not do what its author expects."""
