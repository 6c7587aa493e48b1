"""The state of schedules."""
