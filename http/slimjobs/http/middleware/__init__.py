"""The steps that every request passes before and after its route. They import neither Quart nor a route.

Reading order: `trust`, `origins` and `sidecars` (internal or external caller), `tracing` (request ids), `negotiation`
(`Accept` and `Content-Encoding`), `request_log`.
"""
