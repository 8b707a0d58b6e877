"""PHP's commits wait for replicas if SQLite's library is preloaded too, as docs/develop/recipes.md advises."""

import subprocess

import trial
from support.case import ServeCase
from support.node import until

INSERT = """
$db = new PDO("sqlite:" . $argv[1]);
$db->exec("INSERT OR IGNORE INTO t VALUES($argv[2])");
"""

trial.needs("PHP's PDO", "php", "-r", 'new PDO("sqlite::memory:");')


class PhpCommits(ServeCase):
    def test_a_commit_fails_while_the_replica_is_away(self):
        primary, replica = self.pair(durability={"replicas": 1, "timeout": "1s"})

        def insert(value):
            words = ["env", "LD_PRELOAD=libsqlite3.so.0", primary.program, "run", "-config", primary.config_file, "--",
                     "php", "-r", INSERT, primary.mount / "app.db", str(value)]
            return subprocess.run(words, capture_output=True, text=True)

        until(lambda: insert(2).returncode == 0)
        replica.until_rows([1, 2])
        replica.stop()
        refused = insert(3)
        self.assertNotEqual(refused.returncode, 0)
        self.assertIn("PDOException", refused.stdout + refused.stderr)


trial.main()
