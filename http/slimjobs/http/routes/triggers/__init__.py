"""The routes that create runs: triggers, batches, dry runs and hooks."""
