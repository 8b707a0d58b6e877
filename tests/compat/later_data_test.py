"""What a later release has stored is refused with one sentence, and stays as it is."""

from any_release import ReleaseCase
from releases import LAST
from stored_data import StoredCluster
from support.case import main
from support.node import until

REFUSAL = "is of a later release of liblitefs, and is left untouched: run that release or a newer one"
FORMATS = ["formats", "node", "mounts", "roster", "raft", "control", "sums", "past", "segment", "record", "lost"]


def content_of(*paths):
    files = [file for path in paths for file in (path, *path.rglob("*")) if file.is_file()]
    return {file: (file.read_bytes(), file.stat().st_mtime_ns) for file in files}


def raise_version(file, magic):
    """The magic's last byte is its version."""
    content = file.read_bytes()
    assert magic in content, file
    file.write_bytes(content.replace(magic, magic[:-1] + bytes([magic[-1] + 1])))


class LaterData(ReleaseCase):
    def restored(self, lease):
        return StoredCluster(LAST.commit, lease, "killed").restore(self)

    def refusal_of(self, node):
        """The last line of a start that fails."""
        node.start(wait=False)
        self.assertEqual(node.end(), 1)
        return node.log.read_text().splitlines()[-1]

    def check_directory_is_refused(self, node, line):
        before = content_of(node.data)
        refusal = self.refusal_of(node)
        self.assertIn(REFUSAL, refusal)
        self.assertIn(line, refusal)
        self.assertEqual(content_of(node.data), before)

    def test_a_later_version_of_any_format_keeps_the_node_from_starting(self):
        node = self.restored("static")[0].start()
        node.stop()
        formats = node.data / "formats"
        versions = {name: int(version) for name, version in map(str.split, formats.read_text().splitlines())}
        self.assertLessEqual(set(FORMATS), set(versions))
        for name in [*versions, "unheard-of"]:
            with self.subTest(name):
                later = versions | {name: versions.get(name, 0) + (2 if name == "lost" else 1)}  # 2 is known too
                formats.write_text("".join(f"{key} {version}\n" for key, version in later.items()))
                self.check_directory_is_refused(node, f"(format '{name}', version {later[name]})")

    def test_a_damaged_list_of_formats_is_named_and_can_be_removed(self):
        node = self.restored("static")[0]
        (node.data / "formats").write_text("control\n")
        self.assertIn("formats is damaged: remove it", self.refusal_of(node))
        (node.data / "formats").unlink()
        self.assertEqual(node.start().sql("wal.db", "PRAGMA integrity_check"), [("ok",)])

    def test_a_later_node_file_keeps_the_node_from_starting(self):
        node = self.restored("static")[0]
        raise_version(node.data / "node", b"litefs-node 1")
        self.check_directory_is_refused(node, "/node (format version 2)")

    def test_later_files_of_the_lease_keep_the_node_from_starting(self):
        first, second, _ = self.restored("raft")
        raise_version(first.data / "raft", b"LFR1")
        (second.data / "roster").write_text("litefs-roster 2\n")
        for node, name in ((first, "raft"), (second, "roster")):
            before = content_of(node.data / name, node.data / "db", node.data / "meta")
            self.assertIn(REFUSAL, self.refusal_of(node))
            self.assertEqual(content_of(node.data / name, node.data / "db", node.data / "meta"), before)

    def test_a_database_with_later_files_stops_and_the_others_go_on(self):
        primary, replica = nodes = self.restored("static")
        kept = []
        for node in nodes:
            raise_version(node.data / "meta/wal.db/control", b"lflctrl3")
            raise_version(max((node.data / "meta/delete.db/log").glob("*.seg")), b"LFE1")
            for name in ("wal.db", "delete.db"):
                kept += [node.data / "meta" / name, *(node.data / "db").glob(name + "*")]
        before = content_of(*kept)
        primary.start()
        replica.start()
        primary.sql("trimmed.db", "INSERT INTO t VALUES(1000, 'today')")
        replica.reach(primary, "trimmed.db")
        for node in nodes:
            until(lambda: {database["name"] for database in node.status()["databases"]
                           if database["state"] == "stopped" and REFUSAL in database["detail"]}
                  == {"wal.db", "delete.db"})
            node.stop()
        self.assertEqual(content_of(*kept), before)


main()
