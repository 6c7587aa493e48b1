"""Takes the screenshots of the documentation: `make screenshots`.

With `--all DIRECTORY`, it takes every view and dialog at both widths and in both themes instead, to look at after a
change of the page.

The documentation's images use the font Inter, which Debian has in the package `fonts-inter`.
"""

import argparse
import itertools
import tempfile
from pathlib import Path

from tests.e2e.dashboard.support.browser import NARROW, WIDE, chromium, keep_signed_in, visit
from tests.e2e.dashboard.support.dialogs import DIALOGS
from tests.e2e.dashboard.support.morning import morning
from tests.e2e.dashboard.support.past import TOKEN
from tests.e2e.dashboard.support.showcase import showcase

IMAGES = Path(__file__).parents[3] / "docs" / "images"
DOCUMENTED = {
    "overview": ("light", 1440, 978),
    "job": ("dark", 1280, 948),
    "runs": ("light", 1280, 561),
    "run": ("light", 1280, 662),
    "group": ("light", 1280, 420),
    "time-travel": ("light", 1280, 688),
    "trigger": ("light", 1280, 1150),
}
"""The theme and the window's size for each image."""
VIEW_OF_IMAGE = {"overview": "morning", "job": "nightly-job"}


def show(page, views, name):
    view, open_dialog = DIALOGS.get(name, (name, None))
    visit(page, views[view])
    if open_dialog:
        open_dialog(page)
        page.get_by_role("dialog").wait_for()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--all", type=Path, metavar="DIRECTORY")
    everything = parser.parse_args().all
    with (
        tempfile.TemporaryDirectory() as showcase_directory,
        tempfile.TemporaryDirectory() as morning_directory,
        showcase(Path(showcase_directory)) as shown,
        morning(Path(morning_directory), deadlines=[("send-invoices", "08:00")]) as cron_node,
        chromium() as browser,
    ):
        page = browser.new_page(timezone_id="Europe/Paris")
        views = shown.views() | {"morning": cron_node.url}
        keep_signed_in(page, TOKEN)
        for name in [*views, *DIALOGS] if everything else DOCUMENTED:
            show(page, views, name if everything else VIEW_OF_IMAGE.get(name, name))
            if everything:
                for theme, size in itertools.product(["light", "dark"], [WIDE, NARROW]):
                    page.emulate_media(color_scheme=theme)
                    page.set_viewport_size(size)
                    page.screenshot(path=everything / f"{name}-{size['width']}-{theme}.png", full_page=name in views)
                page.set_viewport_size(WIDE)
            else:
                theme, width, height = DOCUMENTED[name]
                page.emulate_media(color_scheme=theme)
                page.set_viewport_size({"width": width, "height": height})
                (page if name in views else page.get_by_role("dialog")).screenshot(path=IMAGES / f"{name}.png")


if __name__ == "__main__":
    main()
