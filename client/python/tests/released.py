"""Files of the previous release, from the history of this repository."""

from __future__ import annotations

import subprocess
from pathlib import Path

from .cluster import REPOSITORY

COMMIT = "0c8aef622b7480f3faf61de8b2af95069fa19c96"
"""Release 0.4.0."""


def released_files(path: str, folder: Path) -> Path:
    """Copies a file or directory of the release into a folder, and returns the copy."""
    archive = subprocess.run(["git", "archive", COMMIT, path], cwd=REPOSITORY, capture_output=True)
    assert archive.returncode == 0, f"{archive.stderr.decode()}; if this clone is shallow, run: git fetch --unshallow"
    subprocess.run(["tar", "-x"], input=archive.stdout, cwd=folder, check=True)
    return folder / path
