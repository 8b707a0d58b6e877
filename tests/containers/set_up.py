"""Runs entrypoints and configurations as Litestream's users write them."""

import os
import shutil
import subprocess
import textwrap

from container import ContainerCase
from support.node import CREATE, LITEFS

# Each start adds a row.
COUNT = f"sqlite3 -bail $DB '.timeout 60000' '{CREATE}' 'INSERT INTO t SELECT count(*) + 1 FROM t'"


class SetUpCase(ContainerCase):
    def setUp(self):
        super().setUp()
        self.file, self.config = self.top / "data/app.db", self.top / "litestream.yml"

    def shell(self, script, program=LITEFS):
        variables = {"PROGRAM": str(program), "DB": str(self.file), "LITESTREAM_CONFIG": str(self.config),
                     "REPLICA_URL": self.url, "APP": COUNT.replace("$DB", str(self.file)), **self.variables,
                     "AWS_CA_BUNDLE": ""}  # with one, Litestream 0.5.10 cannot reach a plain endpoint
        return subprocess.run(["sh", "-ec", textwrap.dedent(script)], env={**os.environ, **variables}, cwd=self.top,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def works(self, script, **options):
        done = self.shell(script, **options)
        self.assertEqual(done.returncode, 0, done.stdout)
        return done.stdout

    def write_config(self, text="dbs:\n  - path: $DB\n    replica:\n      url: $REPLICA_URL\n"):
        self.config.write_text(textwrap.dedent(text))

    def wipe(self):
        shutil.rmtree(self.file.parent, ignore_errors=True)

    def assert_counts(self, script):
        """Two containers with empty disks, one after the other."""
        for _ in range(2):
            self.wipe()
            said = self.works(script)
        self.assertEqual(self.stored_rows(), [1, 2], said)
        return said
