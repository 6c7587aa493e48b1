"""The routes that pause and limit queues and pools."""
