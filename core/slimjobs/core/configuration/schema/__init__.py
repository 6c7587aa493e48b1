"""The JSON Schema of the jobs configuration, for editors. A node never imports this package.

`document` generates it from the table of fields, and `descriptions` has its texts. It describes the usual spelling of
keys and values. The readers accept more forms, and check rules that a schema cannot express.
"""
