"""Git's server under `litefs run -sync -hold-output`, as SSH starts it by docs/recipes/gitea.md."""

import os
import shlex
import subprocess

from support.case import main
from support.files import FilesCase
from support.node import until

HELD = ["run", "-sync", "-hold-output"]


class Pushes(FilesCase):
    way = "serve"

    def setUp(self):
        self.primary, self.replica = self.nodes()
        self.work, self.remote = self.top / "work", self.primary.files / "code.git"
        self.git("init", "--bare", self.remote, at=self.top)
        self.git("init", self.work, at=self.top)
        self.git("remote", "add", "origin", self.remote)
        (self.work / "large").write_bytes(os.urandom(3 << 20))
        self.git("add", "large")
        self.git("commit", "-m", "one")
        self.commit = self.git("rev-parse", "HEAD").stdout

    def git(self, *words, at=None, check=True):
        settings = ["-c", "user.name=Ada", "-c", "user.email=ada@example.org", "-c", "safe.directory=*"]
        return subprocess.run(["git", "-C", at or self.work, *settings, *words], capture_output=True, text=True,
                              check=check, env={"PATH": os.environ["PATH"]})

    def server(self, name, timeout="1h"):
        words = [self.primary.program, *HELD, "-timeout", timeout, "-config", self.primary.config_file]
        return f"--{name}={shlex.join(map(str, words))} -- git {name}"

    def test_a_failover_keeps_a_push_and_a_clone_gets_it(self):
        self.git("push", self.server("receive-pack"), "origin", "HEAD:refs/heads/one")
        self.primary.kill()
        until(lambda: self.replica.litefs("promote", "-force").returncode == 0)
        kept = self.until_ready(self.replica).files / "code.git"
        self.assertEqual(self.git("rev-parse", "one", at=kept).stdout, self.commit)
        self.until_ready(self.primary.start())
        self.primary = self.replica
        self.git("clone", "--no-local", "-b", "one", self.server("upload-pack"), kept, self.top / "clone")
        self.assertEqual((self.top / "clone/large").read_bytes(), (self.work / "large").read_bytes())

    def test_git_hears_nothing_of_a_push_that_no_replica_holds(self):
        """With --atomic, many releases of Git ignore the server's exit code."""
        hook = self.remote / "hooks/pre-receive"
        hook.write_text(f"#!/bin/sh\nkill -STOP {self.replica.process.pid}\n: > {self.top}/received\n")
        hook.chmod(0o755)
        self.addCleanup(self.replica.kill)

        def attempt():
            """A slow machine may not confirm even the server's greeting in time."""
            self.sync(self.primary)
            done = self.git("push", "--atomic", self.server("receive-pack", "2s"), "origin", "HEAD:refs/heads/one",
                            check=False)
            return (self.top / "received").exists() and done

        failed = until(attempt)
        self.assertNotEqual(failed.returncode, 0)
        self.assertIn("its commits are not confirmed", failed.stderr)
        self.assertEqual(self.git("branch", "--remotes").stdout, "")

    def test_input_output_and_the_exit_code_pass(self):
        data = os.urandom(3 << 20)
        done = self.primary.litefs(*HELD, "-timeout", "1h", "--", "sh", "-c", "cat; exit 7", input=data, text=False)
        self.assertEqual((done.returncode, done.stdout == data, done.stderr), (7, True, b""))
        self.assertEqual(self.primary.litefs("run", "-hold-output", "--", "true").returncode, 2)


main()
