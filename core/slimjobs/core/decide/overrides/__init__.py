"""Checks what a trigger or schedule may override of its definition."""
