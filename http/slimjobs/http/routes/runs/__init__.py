"""The routes of present and past runs: their status, actions, output and history."""
