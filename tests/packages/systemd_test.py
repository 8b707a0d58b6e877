"""The package's units under real systemd, on Linux 6.1: the guide on three machines, and one node's restarts."""

import contextlib
import re
import tempfile
import time
import unittest
from pathlib import Path

import debian_root
import systemd_machine
from support import sandbox
from support.minio import Minio, find_program
from support.node import TOP
from systemd_machine import HOST, Machine

EXAMPLES = TOP / "examples/deploy/systemd"
GUIDE = (TOP / "docs/deploy/systemd.md").read_text()
# The guide's reader, with an editor and a way to the other machines. Emulated machines stall for seconds.
EDITOR = """#!/bin/sh
sed -i -e s,MY-BUCKET,{0.bucket}, -e s,https://MY-S3-SERVER,http://{1}:{0.port}, -e s,MY-ACCESS-KEY,{0.access_key}, \\
  -e s,MY-SECRET-KEY,{0.secret_key}, -e 's,^  raft:,&\\n    election-timeout: 10s,' \\
  -e 's,^durability:,&\\n  timeout: 10m,' "$1"
"""
SCP = """#!/bin/bash
echo "for ${@: -1} $(tar -c -C /etc $(basename -a "${@:2:$#-2}") | gzip | base64 -w 0)"
"""
# A handoff and the waits for the backup give up after seconds, which an emulated machine may exceed.
PATIENT_LITEFS = """#!/bin/sh
case "$*" in
  "run -promote "*) until /usr/bin/litefs "$@"; do sleep 1; done; exit ;;
  "backup sync") set -- "$@" -timeout 1h ;;
  *-into-cluster*) set -- "$@" -wait 1h ;;
esac
exec /usr/bin/litefs "$@"
"""
# Tells of each row after its commit, on a port that outlives the machine. A new process opens a new connection.
WRITER = """#!/bin/sh
while :; do
  sqlite3 -bail -cmd '.timeout 5000' "file:$DATABASE?mode=rw" 'PRAGMA synchronous = FULL' \\
    'INSERT INTO t VALUES (abs(random()))' 'SELECT x FROM t WHERE rowid = last_insert_rowid()' > /tmp/row &&
    cat /tmp/row > /dev/witness
  sleep 1
done
"""
ONE_NODE = """user: litefs
security:
  secret-file: /etc/litefs.secret
backup:
  url: file:///srv/backup
  key-file: /etc/litefs-backup.key
"""


def prepare():
    global system
    depends = sandbox.command("dpkg-deb", "--field", debian_root.package("litefs"), "Depends").strip()
    system = systemd_machine.prepare(re.sub(r" \(.*?\)", "", depends) + ", sqlite3")
    if not find_program():
        raise debian_root.Unavailable("MinIO is not installed; with micromamba .ci/setup installs it")


def package_file():
    deb = debian_root.package("litefs")
    return {f"/root/{deb.name}": deb.read_bytes()}


class Guide(unittest.TestCase):
    def follow(self, machines):
        """Returns the outputs of each step, by machine."""
        steps = re.findall(r"(?ms)^```sh\n# on (each machine|db\d)\n(.*?)^```$", GUIDE)
        self.assertEqual(2 * len(steps), GUIDE.count("```"))
        for where, commands in steps:
            chosen = [machine for name, machine in machines.items() if where in (name, "each machine")]
            print(f"\n# on {where}\n{commands}", end="")
            for machine in chosen:
                machine.begin(commands)
            outputs = [machine.finish() for machine in chosen]
            for name, files in re.findall(r"(?m)^for (db\d):/etc/ (.*)$", outputs[0]):
                machines[name].run(f"base64 -d <<< {files} | tar -xz -C /etc")
            print(re.sub(r"(?m)^for db.*\n", "", outputs[0]), end="")
            if "SELECT text" in commands:
                self.assertEqual({output.splitlines()[-1] for output in outputs}, {"hello"})

    def test_its_commands_lead_to_three_secure_nodes_and_a_restore(self):
        with Minio() as minio, contextlib.ExitStack() as stack:
            files = {**package_file(), "/usr/local/bin/editor": EDITOR.format(minio, HOST), "/usr/local/bin/scp": SCP,
                     "/usr/local/bin/litefs": PATIENT_LITEFS}
            machines = {f"db{n}": stack.enter_context(Machine(system, n, files)) for n in (1, 2, 3)}
            db1, db2, db3 = machines.values()
            for machine in machines.values():
                machine.wait_for_boot()
            self.follow(machines)
            self.assertEqual(db2.run("sqlite3 restored.db 'SELECT text FROM notes'"), "hello\n")
            self.assertRegex(db1.run("litefs backup status"), ", encrypted")
            self.assertRegex(db3.run("litefs doctor || true"), "TLS with a secret")
            # A replica's file has the primary's permissions. The directory keeps other users out.
            for machine in db1, db3:
                self.assertEqual(machine.run("stat -c '%U %G %a' /var/lib/litefs/db/app.db"), "litefs litefs 664\n")
            self.assertEqual(db3.run("find /etc/litefs* /var/lib/litefs -maxdepth 0 -perm /o=rwx"), "")

            position = db1.run("litefs position app.db").strip()
            db3.run(f"litefs wait -timeout 5m app.db {position}")
            db1.run("systemctl stop litefs")
            db2.run("until litefs promote; do sleep 1; done")
            self.assertEqual(db2.run("""runuser -u litefs -- litefs run -data /var/lib/litefs -- \\
                sqlite3 -cmd '.timeout 30000' /var/lib/litefs/db/app.db \\
                "INSERT INTO notes VALUES ('again'); SELECT text FROM notes"; litefs backup sync > /dev/null"""),
                             "hello\nagain\n")


class OneNode(unittest.TestCase):
    def acknowledged(self):
        return self.machine.witness.read_text().split("\n")[:-1]

    def wait_for_writes(self):
        """The first may have been committed before now."""
        wanted = len(self.acknowledged()) + 2
        while len(self.acknowledged()) < wanted:
            self.machine.check_time()
            time.sleep(0.1)

    def check_rows(self, what, database):
        self.wait_for_writes()
        rows = self.acknowledged()
        found = self.machine.run(f"""until systemctl -q is-active litefs; do sleep 1; done
            litefs backup sync -timeout 5m; litefs restore --force app.db /root/restored.db
            for file in {database} /root/restored.db; do
              sqlite3 -cmd '.timeout 60000' $file 'PRAGMA integrity_check' 'SELECT x FROM t'
            done""").split("\nok\n")[1:]
        self.assertEqual([set(rows) - set(text.split()) for text in found], [set(), set()], what)
        print(f"{what}: the database and its backup have all {len(rows)} rows")

    def main_process(self):
        return self.machine.run("systemctl show --value -p MainPID litefs").strip()

    def set_up(self, unit, database, more):
        self.machine.run(f"""dpkg --install litefs_*.deb
            for unit in litefs-serve litefs-mount; do ! systemctl is-active $unit || exit; done
            ! systemctl start {unit} || exit
            litefs secret new /etc/litefs.secret; litefs secret new /etc/litefs-backup.key
            cp /root/litefs.yml /etc; chown litefs /etc/litefs*; install -d -o litefs /srv/backup
            {more}
            systemctl enable --now {unit}
            runuser -u litefs -- sqlite3 -cmd '.timeout 60000' {database} 'PRAGMA journal_mode=WAL; CREATE TABLE t(x)'
            chmod 660 {database}
            useradd --system app
            sed -i 's,/var/lib/litefs/db/app.db,{database},' /etc/systemd/system/app.service
            systemctl enable --now app
            ! runuser -u app -G litefs -g app -- cat /etc/litefs.secret || exit
            ! runuser -u nobody -- cat {database} || exit
            sync""")

    def check_life(self, unit, database, more):
        with tempfile.TemporaryDirectory() as directory:
            later = debian_root.later_version(debian_root.package("litefs"), Path(directory)).read_bytes()
        witness = "ExecStartPre=+/bin/sh -c 'chown app /dev/vport*p2; ln -sf /dev/vport*p2 /dev/witness'\n"
        files = {**package_file(), "/root/later.deb": later, "/root/litefs.yml": ONE_NODE, "/usr/local/bin/app": WRITER,
                 "/etc/systemd/system/app.service": (EXAMPLES / "app.service").read_text(),
                 "/etc/systemd/system/app.service.d/witness.conf": "[Service]\n" + witness}
        with Machine(system, 1, files) as self.machine:
            self.machine.wait_for_boot()
            self.set_up(unit, database, more)
            self.check_rows("enabled", database)
            for what, script in ("reboot", "systemctl reboot"), ("reset", "echo b > /proc/sysrq-trigger"):
                self.machine.begin(script)
                self.machine.wait_for_boot()
                self.check_rows(what, database)
            for what, script in ("SIGKILL", "kill -KILL {}"), ("upgrade", "dpkg --install later.deb"):
                before = self.main_process()
                self.machine.run(script.format(before))
                while self.main_process() in ("0", before):
                    time.sleep(0.5)
                self.check_rows(what, database)
            before = self.main_process()
            self.machine.run(f"""systemctl reload litefs
                until journalctl -u {unit} | grep 'configuration reloaded'; do sleep 1; done""")
            self.assertEqual(self.main_process(), before)
            self.machine.run(f"""systemctl stop app; dpkg --purge litefs; test ! -e /proc/{before}
                ! grep fuse.litefs /proc/mounts || exit; test -s /etc/litefs.secret -a -s /etc/litefs-backup.key""")
            kept = self.machine.run("sqlite3 /var/lib/litefs/db/app.db 'SELECT x FROM t'").split()
            self.assertEqual(set(self.acknowledged()) - set(kept), set())

    def test_serve_comes_back_with_every_row(self):
        self.check_life("litefs-serve", "/var/lib/litefs/db/app.db", """mkdir /etc/systemd/system/litefs.service.d
            printf '[Service]\\nReadWritePaths=/srv/backup\\n' > /etc/systemd/system/litefs.service.d/override.conf""")

    def test_a_mount_comes_back_with_every_row(self):
        self.check_life("litefs-mount", "/litefs/app.db", """
            owner="uid: $(id -u litefs), gid: $(id -g litefs)"
            echo "fuse: {allow-other: true, mode: 0770, $owner}" >> /etc/litefs.yml""")


debian_root.main(prepare)
