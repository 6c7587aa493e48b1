"""A node's own settings: flat strings from variables and flags. The table in `settings` declares them."""
