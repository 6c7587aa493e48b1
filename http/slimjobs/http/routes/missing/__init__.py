"""The list of missing work. `missing` declares the routes, and loads the other modules when they are first used."""
