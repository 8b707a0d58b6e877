"""LiteFS's data directory, as its source describes it, without any of the project's code.

    litefs_directory.py make DIRECTORY EXPECTED    a directory that LiteFS was killed on; EXPECTED/NAME: what it has committed
    litefs_directory.py open DIRECTORY             does what LiteFS does at its start, and fails where that would
"""
import glob
import os
import shutil
import sqlite3
import struct
import sys
import tempfile

FLAG = 1 << 63
TABLE = []
for byte in range(256):
    for _ in range(8):
        byte = byte >> 1 ^ 0xD800000000000000 if byte & 1 else byte >> 1
    TABLE.append(byte)


def crc64(data, crc=0):
    crc ^= 0xFFFFFFFFFFFFFFFF
    for byte in data:
        crc = TABLE[(crc ^ byte) & 255] ^ crc >> 8
    return crc ^ 0xFFFFFFFFFFFFFFFF


def checksum(pages):
    total = 0
    for number, page in enumerate(pages, 1):
        total ^= crc64(struct.pack(">I", number) + page)
    return total | FLAG


# ---- LZ4, as much of it as makes matches ----

def lz4_length(value):
    value -= 15
    return b"" if value < 0 else b"\xff" * (value // 255) + bytes([value % 255])


def lz4_block(data):
    out, seen, done, at = b"", {}, 0, 0
    while at < len(data) - 12:
        found = seen.get(data[at:at + 4])
        seen[data[at:at + 4]] = at
        if found is None or at - found > 65535:
            at += 1
            continue
        length = 4
        while at + length < len(data) - 5 and data[found + length] == data[at + length]:
            length += 1
        literals = data[done:at]
        out += bytes([min(len(literals), 15) << 4 | min(length - 4, 15)]) + lz4_length(len(literals)) + literals
        out += struct.pack("<H", at - found) + lz4_length(length - 4)
        at = done = at + length
    literals = data[done:]
    return out + bytes([min(len(literals), 15) << 4]) + lz4_length(len(literals)) + literals


def xxh32(data):
    p1, p2, p3, p4, p5, mask = 2654435761, 2246822519, 3266489917, 668265263, 374761393, 0xFFFFFFFF

    def turn(value, bits):
        value &= mask
        return (value << bits | value >> 32 - bits) & mask

    stripes, words = len(data) // 16 * 16, len(data) // 4 * 4
    lanes = [p1 + p2, p2, 0, -p1]
    for stripe in struct.iter_unpack("<4I", data[:stripes]):
        lanes = [turn(lane + word * p2, 13) * p1 for lane, word in zip(lanes, stripe)]
    total = len(data) + (sum(map(turn, lanes, (1, 7, 12, 18))) if stripes else p5)
    for word, in struct.iter_unpack("<I", data[stripes:words]):
        total = turn(total + word * p3, 17) * p4
    for byte in data[words:]:
        total = turn(total + byte * p5, 11) * p1
    for bits, factor in (15, p2), (13, p3), (16, 1):
        total &= mask
        total = (total ^ total >> bits) * factor
    return total


def lz4_frame(data):
    flags = b"\x64\x40"
    out = struct.pack("<I2sB", 0x184D2204, flags, xxh32(flags) >> 8 & 255)
    for at in range(0, len(data), 65536):
        block = lz4_block(data[at:at + 65536])
        if len(block) < len(data[at:at + 65536]):
            out += struct.pack("<I", len(block)) + block
        else:
            out += struct.pack("<I", 1 << 31 | len(data[at:at + 65536])) + data[at:at + 65536]
    return out + struct.pack("<II", 0, xxh32(data))


# ---- making ----

def pages_of(path):
    """Of the committed state, from copies of the database's files."""
    with tempfile.TemporaryDirectory() as directory:
        copy = os.path.join(directory, "copy")
        for suffix in ("", "-wal", "-journal"):
            if os.path.exists(path + suffix):
                shutil.copy(path + suffix, copy + suffix)
        db = sqlite3.connect(copy)
        size = db.execute("PRAGMA page_size").fetchone()[0]
        db.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        db.close()
        with open(copy, "rb") as file:
            data = file.read()
    return [data[at:at + size] for at in range(0, len(data), size)]


def write_ltx(directory, txid, before, after, compressed, wal=None):
    changed = [n for n, page in enumerate(after, 1) if n > len(before) or before[n - 1] != page]
    size = len((after or before)[0])
    begin, length, salts = 0, 0, b"\0" * 8
    if wal:
        with open(wal[0], "rb") as file:
            salts = file.read(24)[16:]
        begin, length = wal[1], wal[2] - wal[1]
    first = txid if before else 1
    header = b"LTX1" + struct.pack(">IIIQQQQQQ", compressed, size, len(after), first, txid, 1000,
                                   checksum(before) if before else 0, begin, length) + salts
    header = header.ljust(100, b"\0")
    body = b"".join(struct.pack(">I", n) + after[n - 1] for n in changed) + b"\0\0\0\0"
    end = struct.pack(">Q", checksum(after))
    end += struct.pack(">Q", crc64(header + body + end) | FLAG)
    with open("%s/%016x-%016x.ltx" % (directory, first, txid), "wb") as file:
        file.write(header + (lz4_frame(body) if compressed else body) + end)


class Database:
    def __init__(self, root, name, mode):
        self.directory = os.path.join(root, "dbs", name)
        os.makedirs(self.directory + "/ltx")
        self.path = os.path.join(tempfile.mkdtemp(), name)
        self.db = sqlite3.connect(self.path, isolation_level=None)
        self.db.execute("PRAGMA journal_mode=" + mode)
        self.db.execute("PRAGMA wal_autocheckpoint=0")
        self.db.execute("CREATE TABLE t(id INTEGER PRIMARY KEY, v)")

    def insert(self, rows):
        self.db.execute("WITH c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < %d) "
                        "INSERT INTO t(v) SELECT 'row ' || i || hex(zeroblob(200)) FROM c" % rows)

    def keep(self, suffix, name):
        if os.path.exists(self.path + suffix):
            shutil.copy(self.path + suffix, os.path.join(self.directory, name))

    def pages(self):
        return pages_of(self.path)

    def expect(self, directory, pages):
        with open(os.path.join(directory, os.path.basename(self.path)), "wb") as file:
            file.write(b"".join(pages))

    def close(self):
        self.db.close()
        shutil.rmtree(os.path.dirname(self.path))


def make_wal(root, expected, name, has_ltx):
    """51 rows, 50 of them in the WAL alone; behind them one that LiteFS did not commit any more."""
    one = Database(root, name, "WAL")
    one.insert(1)
    one.db.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    one.insert(20)
    before, begin = one.pages(), os.path.getsize(one.path + "-wal")
    one.insert(30)
    after, end = one.pages(), os.path.getsize(one.path + "-wal")
    if has_ltx:
        write_ltx(one.directory + "/ltx", 3, before, after, 1, (one.path + "-wal", begin, end))
        one.insert(1)
    one.keep("", "database")
    one.keep("-wal", "wal")
    one.expect(expected, after)
    one.close()


def make_journal(root, expected, name):
    """Killed after the transaction file was there, and before the journal was final."""
    one = Database(root, name, "DELETE")
    one.insert(3000)
    before = one.pages()
    one.db.execute("PRAGMA cache_size=2")
    one.db.execute("BEGIN")
    one.db.execute("UPDATE t SET v = v || 'x' WHERE id % 3 = 0")
    one.keep("", "database")
    one.keep("-journal", "journal")
    one.db.execute("COMMIT")
    write_ltx(one.directory + "/ltx", 7, before, one.pages(), 0)
    one.expect(expected, one.pages())
    one.close()


def make_replica(root, expected, name):
    """Killed while it wrote a transaction of its primary's into the database."""
    one = Database(root, name, "DELETE")
    one.insert(1000)
    before = one.pages()
    one.db.execute("DELETE FROM t WHERE id % 2 = 0")
    one.db.execute("UPDATE t SET v = 'new' || v")
    after = one.pages()
    write_ltx(one.directory + "/ltx", 9, before, after, 1)
    torn = [page if n % 2 else before[n] for n, page in enumerate(after[:len(before)])] + before[len(after):]
    with open(one.directory + "/database", "wb") as file:
        file.write(b"".join(torn))
    open(one.directory + "/wal", "wb").close()
    one.expect(expected, after)
    one.close()


def make_deleted(root, name):
    one = Database(root, name, "DELETE")
    write_ltx(one.directory + "/ltx", 2, one.pages(), [], 0)
    one.close()


def make(root, expected):
    os.makedirs(expected)
    make_wal(root, expected, "wal.db", True)
    make_wal(root, expected, "no-ltx.db", False)
    make_journal(root, expected, "journal.db")
    make_replica(root, expected, "replica.db")
    make_deleted(root, "deleted.db")


# ---- opening, of files without compression ----

def require(condition, what):
    if not condition:
        sys.exit("LiteFS would not take it: " + what)


def open_database(directory):
    with open(directory + "/database", "rb") as file:
        data = file.read()
    require(data[:16] == b"SQLite format 3\0", "header")
    names = sorted(os.path.basename(path) for path in glob.glob(directory + "/ltx/*.ltx"))
    require(len(names) == 1 and len(names[0]) == 37, "transaction files")
    with open(directory + "/ltx/" + names[0], "rb") as file:
        ltx = file.read()
    magic, flags, size, count, first, last, _, before, begin, length, salts, _ = struct.unpack(">4sIIIQQQQQQQQ", ltx[:80])
    require((magic, flags, before, begin, length, salts) == (b"LTX1", 0, 0, 0, 0, 0), "transaction header")
    require(names[0] == "%016x-%016x.ltx" % (first, last) and first == 1 and last > 0, "transaction ids")
    pages, at = [], 100
    while ltx[at:at + 4] != b"\0\0\0\0":
        require(struct.unpack(">I", ltx[at:at + 4])[0] == len(pages) + 1, "page order")
        pages.append(ltx[at + 4:at + 4 + size])
        at += 4 + size
    after, total = struct.unpack(">QQ", ltx[at + 4:])
    require(total == crc64(ltx[:-8]) | FLAG, "file checksum")
    require(len(pages) == count and b"".join(pages) == data, "pages")
    require(after == checksum(pages), "database checksum")
    print(os.path.basename(directory), last, "wal" if data[18:20] == b"\2\2" else "rollback")


if __name__ == "__main__":
    if sys.argv[1] == "make":
        make(sys.argv[2], sys.argv[3])
    else:
        for database in sorted(glob.glob(sys.argv[2] + "/dbs/*")):
            open_database(database)
