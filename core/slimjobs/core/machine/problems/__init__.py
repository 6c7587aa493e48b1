"""The problems that a node reports in its status."""
