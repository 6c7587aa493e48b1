"""Parses JSON into a tree that keeps what `json.loads` loses: the location of each value, and repeated keys.

Code that reads the `tree` can therefore report every error in a document, each with its location. `strict` parses
request bodies. `relaxed` parses files that people edit, like the configuration, and `yaml_document` builds the same
tree from YAML, with `yaml_scalars` and `yaml_tabs`. Both keep the positions in `offsets`. `comments` blanks
comments, and `syntax_errors` words errors. `credentials` keeps secrets out of them. Before anything is
decoded, `nesting` limits the depth of JSON, and `memory_cost` estimates the memory for JSON or MessagePack. This
package is pure.
"""
