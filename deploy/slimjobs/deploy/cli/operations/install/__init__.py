"""`slimjobs install`: sets up a node and its shared runner as systemd services.

It first reads the machine and makes a `plan`, which is a list of `steps`. Then it runs the `checks`, and only then
changes anything. Every step can be interrupted and repeated, and the units come last. So a machine that has one of our
units has all other files too, and the units are the only record of an installation.

The node has a user of its own, so jobs can open neither its secrets (`permissions`) nor its `data_directory`. In an
installation of 0.6.0 it shares the jobs' user, until the `conversion` separates them.

The command runs as root, and the user of the jobs may be hostile. So it writes only into folders that no other user can
change, and follows no link of that user when it reads (`root_files`).
"""
