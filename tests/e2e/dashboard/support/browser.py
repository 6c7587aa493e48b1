"""This machine's Chromium."""

import shutil
from contextlib import contextmanager

from playwright.sync_api import sync_playwright

QUIET = ["--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync"]
DISABLED_FEATURES = (
    # Even when headless, Chromium renders parts of its window as web pages. They are most of the cost of a new context.
    "WebUIOmniboxPopup,WebUIOmniboxAimPopup,PreloadTopChromeWebUI,InitialWebUI,"
    # Playwright disables these. They are repeated here, since Chromium reads only the last such flag.
    "AvoidUnnecessaryBeforeUnloadCheckSync,DestroyProfileOnBrowserClose,HttpsUpgrades,HttpsFirstBalancedModeAutoEnable,"
    "LensOverlay,MediaRouter,PaintHolding,ThirdPartyStoragePartitioning,AvoidCorsURLLoaderRestartOnRedirect,"
    "OptimizationHints,NetworkTimeServiceQuerying,AimEnabled,PreconnectToSearch"
)
WIDE = {"width": 1440, "height": 900}
NARROW = {"width": 390, "height": 844}


@contextmanager
def chromium():
    program = shutil.which("chromium")
    assert program is not None, "this needs a browser: apt-get install --no-install-recommends chromium"
    with sync_playwright() as playwright:
        flags = [*QUIET, f"--disable-features={DISABLED_FEATURES}"]
        browser = playwright.chromium.launch(executable_path=program, args=flags)
        try:
            yield browser
        finally:
            browser.close()


def visit(page, url):
    """Go to a view, and wait until all its parts are shown."""
    page.goto("about:blank")  # otherwise only the fragment changes, and the previous view counts as loaded
    page.goto(url)
    page.locator("main[data-loaded]:not(:has-text('Loading…'))").wait_for()


def press(scope, name):
    scope.get_by_role("button", name=name, exact=True).click()


def card(page, title):
    return page.get_by_role("region", name=title, exact=True)


def keep_signed_in(page, token):
    """Store the token whenever the page loads, as if the viewer had signed in."""
    page.add_init_script(f"if (location.host) sessionStorage.setItem('slimjobs.token /', '{token}')")


def fact(scope, name):
    """The value beside this name in a list of details."""
    return scope.locator(f"dt:text-is('{name}') + dd")


def row(scope, text):
    return scope.get_by_role("row").filter(has_text=text)


def confirm(page, name):
    """Press this button of the open dialog, and wait until that has closed."""
    press(page.get_by_role("dialog"), name)
    page.get_by_role("dialog").wait_for(state="detached")
