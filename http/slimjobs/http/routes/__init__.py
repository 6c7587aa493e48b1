"""The routes of the REST API, with a package per topic and a file per resource.

A route is a handler with a `declaration` above it: method, path, `parameters`, body (see `bodies`), responses and
refusals. The URL map, the parsing of requests and the OpenAPI document are all derived from that. A resource also owns
the structs of its responses, unless others share them. `table` lists the resources, and `matching` finds the route of
a path.

A handler builds a command or query, passes it to the node through `ApiContext`, and renders the reply. To refuse a
request itself, it raises `BadRequest`. It does not decide who may see a job, and does not import the web framework.

`queues/queues.py` is a short example of all this.
"""
