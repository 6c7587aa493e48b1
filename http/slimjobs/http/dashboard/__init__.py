"""The web page at `/`.

`files` serves the folder `static/`, and `modules` joins its scripts. Neither imports anything of the node.

The page runs in the browser as a client of the public routes, so it can do only what its visitor may do. It consists of
ES modules without a build step. `routes.js` chooses one of the `views/` for the URL, and `main.js` shows it. Views are
built from `parts/` and `charts/`, open `dialogs/` for changes, and reach the service through `lib/`.
"""
