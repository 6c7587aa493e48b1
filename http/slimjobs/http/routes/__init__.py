"""The routes of the REST API, a file per resource.

Each handler follows its declaration: method, path, parameters, body, responses and errors. The URL map
(`framework`), the parsing of parameters and the OpenAPI document (`openapi`) are all derived from it. Handlers do not
import the web framework.

Reading order: `declaration`, `parameters`, `table` (all routes), then `triggers`, `runs`, `schedules`, `history`,
`history_lists`, `overview`, `schedule_preview`, `events`, `archives`,
`cluster`, `node`, `identity` and `dashboard`.
"""
