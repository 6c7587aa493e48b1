"""The queue of each definition, with its pauses and limits."""
