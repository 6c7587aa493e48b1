"""Where commands read from: a service, a data directory (`event_log`) or an archive (`archive`).

Reading takes no lock. Commands about past runs can use any of the three: `history_location` opens a `HistorySource`,
which yields the JSON of the REST routes in every case.

Two commands read crontabs, and share `adapted_lines`.
"""
