"""The program `slimjobs`: its command line, and the composition root that builds a node from the other four packages.

It is the top layer: it may import all other packages, and none of them may import it. Read `entry`, then `cli`, which
starts `server` or `demo`. `exits` (exit codes), `streams` (stdout and stderr) and `local_token` are shared by all
three.
"""
