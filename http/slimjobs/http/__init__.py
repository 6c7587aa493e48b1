"""The REST API: parses requests into commands and queries, and renders results and refusals as JSON.

Only this package imports Quart and Hypercorn. It may not import `deploy` or the Kubernetes orchestrator. A node uses
`application.create_app`, `context.ApiSettings`, and `listen` and `serve` of `server`.

Reading order, along the path of a request: `server/` (connections), `application` and `middleware/` (the caller and its
limits), `framework`, `context` and `routes/` (the handler), `schemas/` (bodies), `responses` and `problems`.
`metrics/`, `openapi/` and `dashboard/` each produce one page.
"""
