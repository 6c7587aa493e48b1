"""The web page at `/`. `files` serves `static/`, whose scripts `modules` joins. They import nothing of the node.

The page runs in the browser as a client of the public routes, so it can do only what its visitor may do. It consists of
ES modules without a build step. `main.js` shows the one of the `views/` that `routes.js` chooses for the URL. Views are
built from `parts/` and `charts/`, open `dialogs/` for changes, and reach the service through `lib/`.
"""
