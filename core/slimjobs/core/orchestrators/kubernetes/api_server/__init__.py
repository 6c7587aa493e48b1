"""The client of the API server. Other packages use `api` for calls and streams, and `watch` to follow objects.

`access` finds the address and the credentials, with the official client as `lean_client` loads it. `client` pools each
`connection`. `rights` asks what the node may do.
"""
