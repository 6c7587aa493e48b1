"""The problems that a node lists in its status. They are derived without I/O and change nothing. Start with `known`."""
