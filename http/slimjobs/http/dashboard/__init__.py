"""The web page at `/`: `files` serves `static/`, a client of the public routes. It imports nothing of the node.

The page consists of ES modules without a build step. Begin with `static/index.html` and `static/main.js`.
"""
