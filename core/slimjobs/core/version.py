"""The version of slimjobs. Reading it from the package's metadata would cost a node 0.7 MiB of imports."""

from typing import Final

VERSION: Final = "0.12.0"
