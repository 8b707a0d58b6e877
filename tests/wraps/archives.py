#!/usr/bin/env python3
"""Puts the archives that a tree's wraps name into its subprojects/packagecache, made from Debian's source packages.

    archives.py SOURCES TREE    SOURCES holds Debian's *.orig.tar.*; TREE is a copy, as its wraps may be changed

Some of Debian's archives are upstream's, to the byte, or become so by another name of the top directory: they have to
have the hash that the wrap says. From others Debian has left something out. Their content is taken, in an archive that
has another hash than upstream's; so in TREE the wrap's hash is replaced, and the wrap's own is not checked. Each line
that is printed says which it was.
"""

import configparser
import gzip
import hashlib
import io
import lzma
import pathlib
import subprocess
import sys
import tarfile
import tempfile
import zipfile

# Nothing is left beside the sources.
sys.dont_write_bytecode = True

# SHA3-256 of the amalgamation, as SQLite's release notes for 3.40.1 have it.
SQLITE3_C = "4d6800e9032ff349376fe612e422b49ba5eb4e378fac0b3e405235d09dd366ab"


def git_compress(tar):
    """As `git archive` does it, and so the host of upstream's archives."""
    return subprocess.run(["gzip", "-cn"], input=tar, stdout=subprocess.PIPE, check=True).stdout


def renamed(tar, old, new):
    """The bytes of a tar, with another top directory in each member's header, and nothing else changed."""
    tar = bytearray(tar)
    at = 0
    while any(header := tar[at:at + 512]):
        name = bytes(header[:100]).rstrip(b"\0")
        if name.startswith(old):
            header[:100] = (new + name[len(old):]).ljust(100, b"\0")
            header[148:156] = b" " * 8
            header[148:156] = b"%07o\0" % sum(header)
            tar[at:at + 512] = header
        size = int(bytes(header[124:136]).rstrip(b"\0 "), 8)
        at += 512 + (size + 511) // 512 * 512
    return bytes(tar)


def same(source, _directory):
    return source.read_bytes()


def other_top(source, directory):
    with tarfile.open(source) as tar:
        old = tar.getnames()[0].split("/")[0]
    return git_compress(renamed(gzip.decompress(source.read_bytes()), f"{old}/".encode(), f"{directory}/".encode()))


def without_some_files(source, directory):
    with tarfile.open(source) as tar:
        top = tar.getnames()[0].split("/")[0]
    if top != directory:
        raise SystemExit(f"Debian's {source.name} has {top}, the wrap {directory}: they are of different versions")
    return git_compress(lzma.decompress(source.read_bytes()))


def amalgamation(source, directory):
    with tempfile.TemporaryDirectory() as scratch:
        scratch = pathlib.Path(scratch)
        subprocess.run(["tar", "-xf", source, "-C", scratch, "--strip-components=1"], check=True)
        with open(scratch / "log", "wb") as log:
            for command in ["./configure", "--disable-readline"], ["make", "sqlite3.c"]:
                if subprocess.run(command, cwd=scratch, stdout=log, stderr=log, check=False).returncode != 0:
                    raise SystemExit((scratch / "log").read_text(errors="replace")[-2000:])
        sha3 = hashlib.sha3_256((scratch / "sqlite3.c").read_bytes()).hexdigest()
        if sha3 != SQLITE3_C:
            raise SystemExit(f"sqlite3.c, made from Debian's {source.name}, is not SQLite 3.40.1's: SHA3-256 {sha3}")
        with zipfile.ZipFile(scratch / "zip", "w", zipfile.ZIP_DEFLATED) as archive:
            for name in "sqlite3.c", "sqlite3.h", "sqlite3ext.h":
                archive.write(scratch / name, f"{directory}/{name}")
        return (scratch / "zip").read_bytes()


def installed_llhttp(_source, directory):
    """Debian's source package has only the generator of the C files."""
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w:gz", dereference=True) as tar:
        tar.add("/usr/share/llhttp", f"{directory}/src")
        tar.add("/usr/share/include/llhttp", f"{directory}/include")
    return archive.getvalue()


# wrap: (Debian's source package if any, how upstream's archive comes from Debian's, what this is)
WRAPS = {
    "doctest": ("doctest", without_some_files, "content of Debian's, which lacks the generated documentation"),
    "fuse3": ("fuse3", same, "Debian's"),
    "jansson": ("jansson", same, "Debian's"),
    "libuv": ("libuv1", other_top, "Debian's, under upstream's name of the directory"),
    "libyaml": ("libyaml", same, "Debian's"),
    "llhttp": (None, installed_llhttp, "the files of Debian's node-llhttp, which are of an older version"),
    "lz4": ("lz4", same, "Debian's"),
    "raft": ("raft", same, "Debian's, from backports"),
    "sqlite3": ("sqlite3", amalgamation, "made from Debian's; sqlite3.c has the hash of SQLite's release notes"),
    "xxhash": ("xxhash", same, "Debian's"),
    "zstd": ("libzstd", without_some_files, "content of Debian's, which lacks what is not free"),
}
EXACT = same, other_top


def put(sources, wrap, package, make, what):
    config = configparser.ConfigParser(interpolation=None)
    config.read(wrap)
    section = config["wrap-file"]
    found = list(sources.glob(f"{package}_*.orig.tar.*z")) if package else [None]
    if len(found) != 1:
        raise SystemExit(f"{package}: one archive of Debian's was expected, not {[file.name for file in found]}")
    archive = make(found[0], section["directory"])
    sha256 = hashlib.sha256(archive).hexdigest()
    if sha256 == section["source_hash"]:
        print(f"{wrap.name}: the wrap's hash is that of its archive ({what})")
    elif make in EXACT:
        raise SystemExit(f"{wrap.name} says {section['source_hash']}, its archive ({what}) has {sha256}")
    else:
        wrap.write_text(wrap.read_text().replace(section["source_hash"], sha256))
        print(f"{wrap.name}: its hash is NOT CHECKED here, only what is in the archive is used ({what})")
    (wrap.parent / "packagecache" / section["source_filename"]).write_bytes(archive)


def main():
    sources, tree = map(pathlib.Path, sys.argv[1:])
    (tree / "subprojects/packagecache").mkdir()
    wraps = sorted((tree / "subprojects").glob("*.wrap"))
    if sorted(WRAPS) != [wrap.stem for wrap in wraps]:
        raise SystemExit(f"the wraps are {[wrap.stem for wrap in wraps]}; here {sorted(WRAPS)} are known")
    for wrap in wraps:
        put(sources, wrap, *WRAPS[wrap.stem])


if __name__ == "__main__":
    main()
