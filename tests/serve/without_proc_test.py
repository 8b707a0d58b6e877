"""`litefs serve` where /proc is not mounted, as in a bare chroot."""

import stat

from support.case import ServeCase, main
from support.cluster import QUORUM, primary_of, start_all
from support.node import CREATE, WAL, insert, until

WITHOUT_PROC = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs none /proc && exec "$@"', "sh"]


class WithoutProc(ServeCase):
    def node(self, **sections):
        node = super().node(**sections)
        node.prefix = WITHOUT_PROC
        return node

    def test_a_cluster_commits_with_a_quorum(self):
        nodes = start_all(self.cluster(3, "raft", start=False, durability=QUORUM))

        def commits():
            primary = primary_of(nodes)
            return primary.litefs("run", "--", "sqlite3", primary.mount / "app.db", WAL, CREATE, insert(1)).returncode
        until(lambda: commits() == 0)
        for node in nodes:
            node.until_rows([1])
            self.assertEqual(stat.S_IMODE((node.mount / ".commit.sock").stat().st_mode), 0o666)

    def test_a_directory_that_others_may_write_is_refused_with_the_reason(self):
        node = self.node(serve={"preload": True})
        node.mount.mkdir(parents=True)
        node.mount.chmod(0o777)
        self.assertEqual(node.start(wait=False).end(), 1)
        self.assertTrue(node.logged("other users may write the directory, so /proc must be mounted"))


main()
