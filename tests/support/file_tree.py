"""The comparison of directories. It imports nothing of the harness, as test applications use it too."""

import contextlib
import hashlib
import os
import stat


def tree_of(top, skips=lambda path: False):
    """What the archive keeps of each name below `top`, by its path as bytes. Names that vanish are left out."""
    found = {}
    top = os.fsencode(top)
    for directory, directories, names in os.walk(top):
        directories[:] = [name for name in directories if not name.startswith(b".litefs")]
        for name in directories + names:
            path = os.path.join(directory, name)
            short = os.path.relpath(path, top)
            if name.startswith(b".litefs") or skips(short):
                continue
            with contextlib.suppress(FileNotFoundError, NotADirectoryError, IsADirectoryError):
                info = os.lstat(path)
                if stat.S_ISLNK(info.st_mode):
                    found[short] = ("link", os.readlink(path))
                elif stat.S_ISDIR(info.st_mode):
                    found[short] = ("directory", info.st_mode & 0o777)
                elif stat.S_ISREG(info.st_mode):
                    with open(path, "rb") as file:
                        digest = hashlib.file_digest(file, "sha256").hexdigest()
                    found[short] = ("file", info.st_mode & 0o777, info.st_mtime_ns, digest)
    return found
