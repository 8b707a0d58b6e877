"""The npm package in an empty folder, with node:sqlite and with better-sqlite3.

better-sqlite3 and TypeScript are fetched from npm once, into the directory `npm-tools` beside LITEFS_DIST.
"""

import json
import shutil
import tarfile
import unittest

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
  await using commits = await builtin.subscribe('app.db', { tables: ['t'], signal });
  for await (const { changes } of commits) {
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


def from_npm(*packages):
    """The node_modules of a directory of TOOLS that has these NAME@VERSION."""
    place = TOOLS / "+".join(packages).replace("/", "-")
    if not (place / "complete").exists():
        shutil.rmtree(place, ignore_errors=True)
        place.mkdir(parents=True)
        npm_install(*packages, cwd=place)
        (place / "complete").touch()
    return place / "node_modules"


def install(folder):
    npm_install("--offline", "--cache", folder / "cache", PACKAGE, cwd=folder)


class Scenes:
    """With the class's `module`."""

    @classmethod
    def setUpClass(cls):
        cls.folder = new_directory(cls.addClassCleanup)
        install(cls.folder)

    def words(self, *arguments):
        shutil.copy(TOP / "tests/packages/npm_user.mjs", self.folder)
        return "node", self.folder / "npm_user.mjs", self.module, *arguments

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

    def test_the_manuals_program_runs(self):
        copy_manual("docs/develop/node.md", self.folder / "manual.mjs")
        self.assertRegex(run("node", "manual.mjs", cwd=self.folder), "^primary [0-9a-f/]{33}")


class BetterSqliteTest(Scenes, Case):
    module = "litefs/better-sqlite3"

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        (cls.folder / "node_modules/better-sqlite3").symlink_to(from_npm("better-sqlite3@13.3.0") / "better-sqlite3")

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
        tools = from_npm("typescript@7.1.2", "@types/node@26.6.13", "@types/better-sqlite3@9.6.0")
        install(self.top)
        shutil.copytree(tools, self.top / "node_modules", dirs_exist_ok=True, symlinks=True)
        # tsc would read a module's declarations in place of its code.
        shutil.copytree(self.top / "node_modules/litefs", self.top / "source",
                        ignore=shutil.ignore_patterns("index.d.ts", "better-sqlite3.d.ts"))
        for name in ("user.mts", "user.cts"):
            (self.top / name).write_text(TYPED)
        output = run("node", "node_modules/typescript/bin/tsc", "--strict", "--noEmit", "--checkJs", "--lib", "esnext",
                     "--module", "nodenext", "--types", "node", "--resolveJsonModule", "user.mts", "user.cts",
                     *self.top.glob("source/*.js"), cwd=self.top)
        self.assertEqual(output, "")


if __name__ == "__main__":
    main()
