"""Reads a whole jobs configuration, and checks the links between its parts. `jobs` is the entry point.

`texts` tells JSON from YAML. `proposal_cost` estimates the memory that a configuration takes on its way into the log.
"""
