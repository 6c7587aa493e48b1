"""The cluster: its members, event level and archives."""
