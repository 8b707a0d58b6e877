"""The npm package in an empty folder, with node:sqlite and with better-sqlite3.

Tools are fetched once, into the directory `npm-tools` beside LITEFS_DIST: a Node.js with node:sqlite from conda-forge,
unless the one on PATH will do, and better-sqlite3 and TypeScript from npm.
"""

import functools
import json
import os
import re
import shutil
import tarfile
import unittest
from pathlib import Path

from bindings import Case, copy_manual, main, new_directory, run
from built_files import ARCH, DIST, built
from support.node import TOP, embedded_node, reserved_address

PACKAGE = built(f"litefs-*-linux-{ARCH}.npm.tgz")
TOOLS = DIST.parent / "npm-tools"
TYPED = """
import * as builtin from 'litefs';
import { connect, wait, position, type Role, role } from 'litefs/better-sqlite3';

builtin.connect('app.db', { config: 'litefs.yml', readOnly: true, at: new Date() }).prepare('SELECT 1').all();
connect('app.db', { readonly: true }).pragma('journal_mode');
export const arrived: Promise<boolean> = wait('app.db', position('app.db'));
export const now: Role = role();
export async function follow(signal: AbortSignal): Promise<builtin.Undone> {
  builtin.start({ data: { dir: 'data' } });
  for await (const { changes } of await builtin.subscribe('app.db', { tables: ['t'], signal })) {
    // @ts-expect-error: a deleted row has none
    changes[0].after.x;
  }
  return builtin.undo('app.db', 1n, { trial: true });
}
export const isBusy = (error: unknown) => error instanceof builtin.LitefsError && error.code === 'busy';
// @ts-expect-error: this is the other driver's option
builtin.connect('app.db', { readonly: true });
// @ts-expect-error: this is the other driver's method
builtin.connect('app.db').pragma('journal_mode');
"""


def npm_install(*what, cwd, **options):
    if not shutil.which("npm"):
        raise unittest.SkipTest("there is no npm")
    return run("npm", "install", "--no-audit", "--no-fund", "--prefix", cwd, *what, cwd=cwd, **options)


def fetched(name, fetch):
    """A directory of TOOLS that `fetch` has filled."""
    place = TOOLS / name
    if not (place / "complete").exists():
        shutil.rmtree(place, ignore_errors=True)
        TOOLS.mkdir(exist_ok=True)
        fetch(place)
        (place / "complete").touch()
    return place


def from_npm(name, *packages, **environment):
    return fetched(name, lambda place: (place.mkdir(), npm_install(*packages, cwd=place, **environment)))


@functools.cache
def node_version():
    return tuple(map(int, re.findall(r"\d+", run("node", "--version", cwd="/")))) if shutil.which("node") else ()


def install(folder):
    npm_install("--offline", "--cache", folder / "cache", PACKAGE, cwd=folder)


class Scenes:
    """With `module`, and with `node` in `folder`, which the class sets up."""

    def words(self, *arguments):
        shutil.copy(TOP / "tests/packages/npm_user.mjs", self.folder)
        return self.node, "--no-warnings", self.folder / "npm_user.mjs", self.module, *arguments

    def play(self, *scene):
        self.assertEqual(run(*self.words(*scene), cwd=self.primary.directory), "")

    def test_two_processes_replicate(self):
        log = self.top / "log"
        primary = self.start(*self.words("primary"), cwd=self.primary.directory, LITEFS_LOG=str(log))
        position = primary.stdout.readline().strip()
        self.assertRegex(position, "^[0-9a-f/]{33}$")
        config = embedded_node(self.top, "second", self.primary).config_file
        run(*self.words("replica", position), cwd=self.top, LITEFS_CONFIG=str(config))
        self.assertIn("TLS is on", log.read_text())
        primary.stdin.close()
        self.assertEqual(primary.wait(), 0)

    def test_odd_names_stay_names_and_other_files_stay_plain(self):
        self.play("names")

    def test_errors_name_their_cause(self):
        self.play("errors")

    def test_the_past_opens_from_the_backup(self):
        self.play("past")

    def test_an_object_configures_the_node_which_tells_of_itself(self):
        self.play("node")

    def test_a_mistake_is_found_and_undone(self):
        self.play("undo")

    def test_databases_go_out_and_come_back(self):
        self.play("transfer")

    def test_a_subscription_has_typed_rows_and_ends(self):
        self.play("subscription")

    def test_the_event_loop_runs_during_a_wait_and_can_abort_it(self):
        self.play("abort")

    def test_a_member_is_added_leads_and_is_removed(self):
        self.play("members", f"{reserved_address(self)},{reserved_address(self)}")

    def test_worker_threads_share_the_node(self):
        self.play("workers")


class NodeSqliteTest(Scenes, Case):
    module = "litefs"

    @classmethod
    def setUpClass(cls):
        cls.node = "node"
        if node_version() < (22, 13):
            if not shutil.which("micromamba"):
                raise unittest.SkipTest("there is neither Node.js 22.13 nor micromamba")
            cls.node = fetched("nodejs", lambda place: run(
                "micromamba", "create", "-q", "-y", "-p", place, "--override-channels", "-c", "conda-forge",
                "nodejs=22", cwd=TOOLS)) / "bin/node"
        cls.folder = new_directory(cls.addClassCleanup)
        install(cls.folder)

    def test_the_manuals_program_runs(self):
        copy_manual("docs/develop/node.md", self.folder / "manual.mjs")
        self.assertRegex(run(self.node, "--no-warnings", "manual.mjs", cwd=self.folder), "^primary [0-9a-f/]{33}")


class BetterSqliteTest(Scenes, Case):
    module, node = "litefs/better-sqlite3", "node"

    @classmethod
    def setUpClass(cls):
        prefix = Path(os.path.realpath(shutil.which("node") or "/")).parent.parent
        if not (prefix / "include/node/node.h").exists():
            raise unittest.SkipTest("the headers of Node.js are not installed (libnode-dev)")
        version = "11.10.0" if node_version() < (24,) else "12"
        built = from_npm(f"better-sqlite3-node{node_version()[0]}", f"better-sqlite3@{version}", CFLAGS="-O0",
                         CXXFLAGS="-O0", npm_config_nodedir=str(prefix), npm_config_build_from_source="true")
        cls.folder = new_directory(cls.addClassCleanup)
        install(cls.folder)
        (cls.folder / "node_modules/better-sqlite3").symlink_to(built / "node_modules/better-sqlite3")

    def test_the_example_runs(self):
        shutil.copy(TOP / "examples/node/notes.js", self.folder)
        self.assertIn('the replica reads ["buy milk","water the plants"]', run("node", "notes.js", cwd=self.folder))

    def test_litefs_default_still_makes_every_name_the_nodes(self):
        run("node", "-e", """
            const Database = require('better-sqlite3');
            new Database(':memory:').loadExtension('node_modules/litefs/litefs_vfs.so');
            new Database('before.db').exec('CREATE TABLE t(x)');
            require('litefs/better-sqlite3').connect('by-package.db').exec('CREATE TABLE t(x)');
            new Database('after.db').exec('CREATE TABLE t(x)');
            new Database(process.argv[1]).exec('CREATE TABLE t(x)');
            """, self.top / "own.db", cwd=self.folder, LITEFS_CONFIG=str(self.primary.config_file),
            LITEFS_DEFAULT="1")
        self.assertEqual(sorted(str(path.relative_to(self.top)) for path in self.top.rglob("*.db") if path.is_file()),
                         [f"first/data/db/{name}.db" for name in ("after", "before", "by-package")] + ["own.db"])


class PackageTest(Case):
    def test_it_has_the_licences_and_installs_nothing_else(self):
        install(self.top)
        self.assertEqual([path.name for path in self.top.glob("node_modules/[!.]*")], ["litefs"])
        self.assertRegex((self.top / "node_modules/litefs/LICENSES.txt").read_text(), "(?i)libuv")
        self.assertNotIn("scripts", json.loads((self.top / "node_modules/litefs/package.json").read_text()))

    def test_it_brings_the_command(self):
        install(self.top)
        self.assertIn("litefs.yml", run(self.top / "node_modules/.bin/litefs", "init", cwd=self.top))

    def test_another_platform_is_named(self):
        with tarfile.open(PACKAGE) as archive:
            archive.extractall(self.top)
        manifest = self.top / "package/package.json"
        manifest.write_text(json.dumps(json.loads(manifest.read_text()) | {"cpu": ["riscv64"]}))
        (self.top / "user").mkdir()
        self.assertIn("EBADPLATFORM", npm_install("--offline", "--install-links", manifest.parent,
                                                  cwd=self.top / "user", fails=True))
        self.assertIn("this package is for linux-riscv64, and not for linux-",
                      run("node", "-e", "require('./package').start()", cwd=self.top, fails=True))

    def test_typescript_accepts_its_code_and_its_users(self):
        tools = from_npm("typescript", "typescript@5.6.3", "@types/node@22.15.3", "@types/better-sqlite3@7.6.13")
        install(self.top)
        shutil.copytree(tools / "node_modules", self.top / "node_modules", dirs_exist_ok=True, symlinks=True)
        # tsc would read a module's declarations in place of its code.
        shutil.copytree(self.top / "node_modules/litefs", self.top / "source",
                        ignore=shutil.ignore_patterns("index.d.ts", "better-sqlite3.d.ts"))
        for name in ("user.mts", "user.cts"):
            (self.top / name).write_text(TYPED)
        output = run("node", "node_modules/typescript/bin/tsc", "--strict", "--noEmit", "--checkJs", "--lib", "es2022",
                     "--module", "node16", "--resolveJsonModule", "user.mts", "user.cts",
                     *self.top.glob("source/*.js"), cwd=self.top)
        self.assertEqual(output, "")


if __name__ == "__main__":
    main()
