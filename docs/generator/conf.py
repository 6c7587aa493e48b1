"""The settings of Sphinx. build.py passes the version and the place of the repository."""

project = "slimjobs"
extensions = ["myst_parser", "source_links", "search_passages"]
root_doc = "README"

# Read Markdown as GitHub does.
myst_heading_anchors = 6
myst_enable_extensions = ["strikethrough"]
myst_disable_syntax = ["myst_block_break", "myst_line_comment", "myst_role", "myst_target"]
smartquotes = False
highlight_language = "none"
suppress_warnings = ["misc.highlighting_failure", "myst.strikethrough"]  # examples are shortened with `...`

html_theme = "furo"
html_static_path = ["static"]
html_css_files = ["manual.css"]
templates_path = ["templates"]
html_additional_pages = {"index": "start.html"}
html_copy_source = False
html_show_copyright = False
html_use_index = False
