"""What `import crontab` adds to a line so that failures count. `install` must still recognise that line."""

from __future__ import annotations

import re
from typing import Final

VARIABLE: Final = "failed"
SAVE_FAILURE: Final = f" || {VARIABLE}=$?"
EXIT_WITH_FAILURE: Final = f" && exit ${{{VARIABLE}:-0}}"
BEFORE_REPORT: Final = "{ "
AFTER_REPORT: Final = "; false; }"

_REPORT: Final = rf"(\|\|\s*){re.escape(BEFORE_REPORT)}(.*?){re.escape(AFTER_REPORT)}"


def without_adaptations(script: str) -> str:
    """The same text for a line and its adapted form: without these additions, and without `cronic`."""
    script = re.sub(_REPORT, r"\1\2", script).replace(SAVE_FAILURE, "").replace(EXIT_WITH_FAILURE, "")
    return re.sub(r"(?<![^\s;&|])([^\s;&|]*/)?cronic\s+", "", script)
