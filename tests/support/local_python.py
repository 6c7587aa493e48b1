"""Puts Python into the /usr/local of a root folder, where the official image has it. Debian's own is too old."""

import shutil
import subprocess
from pathlib import Path

VERSION = (Path(__file__).parents[2] / ".python-version").read_text().strip()


def install_python(root, version=VERSION):
    """conda-forge's build, which trusts the certificates of the root's system."""
    prefix, staged = root / "usr/local", root / "python"
    source = ["--override-channels", "--channel=conda-forge", f"python={version}", "pip"]
    place = [f"--prefix={staged}", "--relocate-prefix=/usr/local", "--always-copy"]
    subprocess.run(["micromamba", "create", "--quiet", "--yes", *place, *source], check=True)
    for program in (staged / "bin").iterdir():
        if not program.name.startswith(("python", "pip")):  # those of its libraries would hide the system's
            program.unlink()
    (staged / "ssl/cacert.pem").unlink()
    (staged / "ssl/cacert.pem").symlink_to("/etc/ssl/certs/ca-certificates.crt")
    subprocess.run(["chmod", "--recursive", "go=u,go-w", staged], check=True)  # as `slimjobs install` requires
    shutil.rmtree(prefix, ignore_errors=True)
    prefix.parent.mkdir(exist_ok=True)
    staged.rename(prefix)
