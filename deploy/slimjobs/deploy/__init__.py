"""The program `slimjobs`. The last of the five packages: it may import all others.

`entry` starts `cli`, which starts `server` or `demo`. `exits`, `streams` and `local_token` are shared by all three.
"""
