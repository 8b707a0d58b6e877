"""The backup's store of a story: a directory, or MinIO behind a relay. The test reaches it even if it is away."""

import contextlib
import os
import shutil
import subprocess

from machine import LOOP_DISK_MB, PATIENCE_S, relink, shell, stuttering
from support.host import LoopDisk
from support.minio import Minio
from support.node import LITEFS, ROWS
from support.relay import Relay
from support.secured import new_secret
from support.traces import objects_with

NO_LEASE_STORES = ("none", "s3-unconditional")


class Store:
    has_conditions = True

    def __init__(self, top):
        self.prefix, self.key, self.restored = "app", None, top / "restored.db"
        self.is_reached, self.has_lost_objects, self.last_output = True, False, ""

    def section(self):
        return {**self.place(), **({"key": self.key} if self.key else {})}

    def allow_slowness(self):
        pass

    def restore(self, *words, command=("restore",)):
        done = subprocess.run([LITEFS, *command, *self.flags(), *words], capture_output=True, text=True,
                              timeout=PATIENCE_S, env=self.key and {**os.environ, "LITEFS_BACKUP_KEY": self.key})
        self.last_output = done.stderr
        return done.returncode == 0 or print("  " + done.stderr, end="")

    def restored_rows(self, *flags, name="app.db", query=ROWS):
        """None if the restore fails."""
        return shell(self.restored, query) if self.restore(*flags, "--force", name, self.restored) else None

    def restored_files(self, *flags):
        """Returns a directory, which is missing if the restore fails."""
        directory = self.restored.with_name("restored-files")
        shutil.rmtree(directory, ignore_errors=True)
        self.restore(*flags, ".", directory, command=("files", "restore"))
        return directory

    def keys_with(self, marker):
        objects = {}
        for key in self.keys():
            with contextlib.suppress(KeyError, FileNotFoundError):
                objects[key] = self.get(f"{self.prefix}/{key}")
        return objects_with(marker, objects, self.key)

    def delete(self, key):
        self.has_lost_objects = True
        self.remove(f"{self.prefix}/{key}")

    def damage(self, key):
        self.has_lost_objects = True
        with contextlib.suppress(KeyError, FileNotFoundError):
            content = bytearray(self.get(f"{self.prefix}/{key}"))
            content[len(content) // 2] ^= 0xff
            self.put(f"{self.prefix}/{key}", bytes(content))


class Directory(Store):
    def __init__(self, top, is_encrypted):
        super().__init__(top)
        self.bucket, self.link, self.key = top / "bucket", top / "store", new_secret() if is_encrypted else None
        self.bucket.mkdir()
        self.reach(True)

    def place(self):
        return {"url": f"file://{self.link}/{self.prefix}"}

    def flags(self):
        return ["-from", f"file://{self.bucket}/{self.prefix}"]

    def reach(self, is_reached):
        self.is_reached = is_reached
        relink(self.link, self.bucket if is_reached else "no/where")

    def allow_slowness(self):
        self.disk = LoopDisk(self.bucket, LOOP_DISK_MB)

    def slow(self, seconds):
        return stuttering(self.disk.hung, seconds, seconds / 2)

    def keys(self):
        top = self.bucket / self.prefix
        return sorted(os.path.relpath(f"{folder}/{name}", top) for folder, _, names in os.walk(top)
                      for name in names if not name.startswith("."))

    def get(self, path):
        return (self.bucket / path).read_bytes()

    def put(self, path, content):
        (self.bucket / path).write_bytes(content)

    def remove(self, path):
        (self.bucket / path).unlink(missing_ok=True)


class Bucket(Store):
    def __init__(self, top, host, has_conditions):
        super().__init__(top)
        self.minio, self.has_conditions = Minio(top), has_conditions
        self.relay = Relay(self.minio, host=host)
        self.get, self.put, self.remove = self.minio.get, self.minio.put, self.minio.delete
        os.environ.update(self.relay.environment())
        if not has_conditions:
            self.relay.refuse_condition()

    def place(self):
        return {"url": self.minio.url(self.prefix)}

    def flags(self):
        return ["-from", self.minio.url(self.prefix), "-endpoint", self.minio.endpoint]

    def reach(self, is_reached):
        self.is_reached = is_reached
        (self.relay.up if is_reached else self.relay.down)()

    @contextlib.contextmanager
    def slow(self, seconds):
        fault = self.relay.delay(seconds)
        yield
        fault.release()

    def keys(self):
        return [path.partition("/")[2] for path in self.minio.list(self.prefix + "/")]


def open_store(kind, top, host):
    """None for no backup. Nodes reach this machine at `host`."""
    if kind.startswith("s3"):
        return Bucket(top, host, has_conditions=kind == "s3")
    return None if kind == "none" else Directory(top, is_encrypted=kind == "encrypted")
