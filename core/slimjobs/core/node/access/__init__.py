"""The access tokens and roles that an operator lists in the file of `SlimFaas__AccessTokenFile`.

`token_file` parses the file. `tokens` holds what was last read, and reloads it while the node runs. `messages` says
what is logged about it. A node without such a file does not import this package.

The package only says whom a credential belongs to and what it grants. `http.middleware.trust` applies that to requests.
"""
