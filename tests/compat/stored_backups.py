"""Backups as a release has stored them: backups/NAME-KIND.tar.xz, and in NAME-KIND.json their states.

NAME is the release's commit, or the version of the format.
"""

import hashlib
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "backup"))
from backed_up import dump, main, sync, until  # noqa: E402
from mounted import MountCase, content_of, now_text  # noqa: E402

__all__ = ["BACKUPS", "KEYS", "MountCase", "content_of", "digest", "dump", "main", "now_text", "sync", "until"]

BACKUPS = HERE / "backups"
# By kind. This key protects nothing.
KEYS = {"plain": None, "encrypted": hashlib.sha256(b"a stored backup").hexdigest()}


def digest(sql):
    return hashlib.sha256(sql.encode()).hexdigest()
