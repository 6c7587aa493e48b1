"""The REST API: parses requests into commands and queries, and renders results and refusals as JSON.

It keeps no state about jobs. A handler passes its command or query to the node, together with whether the caller is
internal, and the node decides. So any node can serve any request, and a response names the log index that it reflects.

    server/ -> application -> framework (Quart) -> routes/ -> context -> the node
                    |                                 ^
                    +----------- short_way -----------+

`server` holds the connections. `application` identifies the caller and applies its limits, with the help of
`middleware`. Triggers, probes and most reads skip Quart, which would cost more than all their other work. A handler
returns one of the `responses`, and the `responder` sends it. `rendering` has the JSON of runs, definitions and
schedules, and `problems` that of refusals. `metrics`, `openapi` and `dashboard` each produce one page. `hooks` turns
the webhooks of other services into triggers.
`long_json` encodes large responses in chunks. `progress` reads how far a run has come from its output.

Only this package imports Quart and Hypercorn. It may not import `deploy` or the Kubernetes orchestrator. A node uses
`application.create_app`, `context.ApiSettings`, and `listen` and `serve` of `server`.
"""
