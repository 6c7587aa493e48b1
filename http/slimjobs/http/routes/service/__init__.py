"""The routes about the service itself: its health, its members, the caller's identity and the dashboard."""
