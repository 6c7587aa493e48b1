"""The parts of requests and responses that several topics share. This package has no routes."""
