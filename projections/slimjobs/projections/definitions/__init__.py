"""Definitions and their dependencies."""
