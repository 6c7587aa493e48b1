"""The routes of schedules, and their preview."""
