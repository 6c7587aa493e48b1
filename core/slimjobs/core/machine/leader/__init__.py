"""The work that only the leader does."""
