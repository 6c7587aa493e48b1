"""Parses JSON into a tree that keeps what `json.loads` loses: the location of each value, and repeated keys.

Code that reads the `tree` can therefore report every error in a document, each with its location. Two parsers build it.
`strict` is for request bodies. `relaxed` is for files that people edit, like the configuration. `characters` decodes
the bytes, and `comments` removes comments. This package is pure, and knows nothing about jobs.
"""
