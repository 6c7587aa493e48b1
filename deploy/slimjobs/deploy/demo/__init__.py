"""`slimjobs demo` and `bench`, which start three nodes on this machine. The server may not import this package.

The nodes are ordinary `slimjobs serve` processes (`local_cluster`), used only through HTTP (`node_client`). They end
with the command, even if it is killed (`parent_watchdog`).

The demo (`main`, `scenario`) adds a shared runner, triggers runs and kills the leader. Each job also records its start
and end in a file. `checks` compares that file with what the nodes report, to show that no run was lost, failed or ran
twice. The benchmark (`bench`, `measurements`) has no runner: it measures only how fast triggers are committed.
"""
