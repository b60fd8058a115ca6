"""Files of earlier releases, from the history of this repository."""

import os
import subprocess
from pathlib import Path

from .cluster import REPOSITORY

RELEASES = ("0.4.0", "0.5.0") if os.environ.get("NIGHTLY") == "1" else ("0.5.0",)


def released_files(release: str, path: str, folder: Path) -> Path:
    """Copies a file or directory of a release into a folder, and returns the copy."""
    commit = (REPOSITORY / "tests/releases" / release / "commit").read_text().strip()
    archive = subprocess.run(["git", "archive", commit, path], cwd=REPOSITORY, capture_output=True)
    assert archive.returncode == 0, f"{archive.stderr.decode()}; if this clone is shallow, run: git fetch --unshallow"
    subprocess.run(["tar", "-x"], input=archive.stdout, cwd=folder, check=True)
    return folder / path
