"""The offline layer of `core`: tools that examine a log after the fact. Commands run them; a node never imports them.

They read committed records from a data directory, a running service or an archive. Each answers one question:

    schedules   Did every instant of a schedule fire, or was it skipped for a recorded reason?
    archive     Is the log still as it was written? It keeps a signed copy outside the cluster, and verifies that.
    what_if     How would a recorded period have gone under another configuration?

`configuration_diff` needs no log. It lists what one configuration changes of another, and `refused_schedules` finds the
schedules that this would stop.

They may use files and the network, and import the pure logic and the node's code. Since no node loads them, their code
and libraries take none of its memory.
"""
