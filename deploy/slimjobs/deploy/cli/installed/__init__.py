"""What other commands know of the service that `slimjobs install` has set up on this machine.

`installation` reads the units, which everybody may read. They name the users and folders, so it does not matter which
release wrote them. `endpoint` has the node's address and token.
"""
