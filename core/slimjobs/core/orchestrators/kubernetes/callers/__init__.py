"""Decides which callers are internal, on every node. `authenticator` implements the port `Authenticator`.

It recognises a caller by its address (`namespace_pods`), or by its service account (`tokens`).
"""
