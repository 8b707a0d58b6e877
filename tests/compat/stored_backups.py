"""Backups as a release has stored them: backups/NAME-KIND.tar.xz, and in NAME-KIND.json their states.

NAME is the release's commit, or the version of the format. The kind "bucket" also has the objects of the bucket lease,
whose holder was killed.
"""

import hashlib
from pathlib import Path

HERE = Path(__file__).resolve().parent
BACKUPS = HERE / "backups"
# By kind. This key protects nothing.
KEYS = {"plain": None, "encrypted": hashlib.sha256(b"a stored backup").hexdigest(), "bucket": None}
BUCKET_LEASE = {"type": "bucket", "bucket": {"ttl": "5s", "poll-interval": "100ms"}}


def digest(sql):
    return hashlib.sha256(sql.encode()).hexdigest()
