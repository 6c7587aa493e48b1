"""`slimjobs demo` and `bench`, which start three nodes on this machine. The server may not import this package.

Both use `local_cluster`, `parent_watchdog` and `node_client`. The demo kills the leader and checks that no run is lost,
fails or runs twice: read `main`, `configuration`, `processes`, `scenario`, `runs`, `checks`, `showcase`. For the
benchmark, read `bench`, then `measurements`.
"""
