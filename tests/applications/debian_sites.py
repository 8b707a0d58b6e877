"""Debian's packages of PHP applications for whole_test.py, under Debian's Apache with mod_php.

The nodes and Apache's first process are root, and the workers are www-data. A new disk has the package's files.
"""

import json
import re
import secrets
import shutil
import socket
import struct
import subprocess
import urllib.parse
import zlib

import trial
from browser import Browser
from support import sandbox
from support.cluster import primary_of
from support.network import COORDINATOR
from support.node import until
from watchers import Clients
from whole import Whole, content_of, form

PASSWORD = secrets.token_hex(16)
MAIL_HOST, MAIL_PORT = f"10.0.{COORDINATOR}.1", 143


def cookies_of(browser):
    return {"Cookie": "; ".join(f"{name}={value}" for name, value in browser.cookies.items())}


class Site(Whole):
    """A machine's disk is its /var/lib, and has its other directories in `root`."""

    target_port = 80
    packages = ()
    installed = ()  # the package's directories, of which each machine has a copy
    # /etc/resolv.conf may be a link into /run.
    mounts = """resolver=$(readlink -f /etc/resolv.conf) settings=$(cat /etc/resolv.conf)
        mount -t tmpfs -o mode=755 none /run
        mkdir -p /run/lock "${resolver%/*}"
        [ -e "$resolver" ] || echo "$settings" > "$resolver"
        for path in disk/root/etc/* disk/root/var/*/*; do mount --bind "$path" "${path#disk/root}"; done
        mount --bind disk /var/lib"""

    @classmethod
    def find_program(cls):
        trial.needs(f"Debian's {cls.title} with Apache", "dpkg", "--status", "apache2", "libapache2-mod-php",
                    "php-sqlite3", *cls.packages)

    def choose_user(self):
        return None

    def on_disk(self, node, path):
        return node.disk / (path.removeprefix("/var/lib/") if path.startswith("/var/lib/") else f"root{path}")

    def new_disk(self, node):
        for path in "/var/lib/php", "/var/log/apache2", *self.installed:
            copy = self.on_disk(node, path)
            copy.parent.mkdir(parents=True, exist_ok=True)
            sandbox.command("cp", "-a", path, copy)
        # The test's own machine may have other sites.
        apache = self.on_disk(node, "/etc/apache2")
        sandbox.command("cp", "-a", "/etc/apache2", apache)
        for link in (apache / "conf-enabled").iterdir():
            if link.stem != self.title.lower():
                link.unlink()
        super().new_disk(node)
        self.top.chmod(0o755)
        (self.top / "tmp").chmod(0o1777)


def png_chunk(kind, data):
    return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))


PNG_HEAD = (b"\x89PNG\r\n\x1a\n" + png_chunk(b"IHDR", struct.pack(">IIB4x", 1, 1, 8)) +
            png_chunk(b"IDAT", zlib.compress(bytes(2))))
PNG_END = png_chunk(b"IEND", b"")


def picture_with(content):
    """One grey pixel, with the content in a private chunk."""
    return PNG_HEAD + png_chunk(b"teSt", content) + PNG_END


class MediaWiki(Site, trial.Machines):
    """A write uploads a picture. All writes use the session that began before the move."""

    title = "MediaWiki"
    packages = ("mediawiki", "php-cli")
    installed = ("/var/lib/mediawiki", "/etc/mediawiki", "/var/log/mediawiki", "/var/cache/mediawiki")
    api = "/mediawiki/api.php?format=json"

    def install(self, node):
        self.run_on(node, f"""install -d -o www-data -g www-data /var/lib/mediawiki/data
            runuser -u www-data -- php /usr/share/mediawiki/maintenance/install.php --dbtype sqlite \\
              --dbpath /var/lib/mediawiki/data --confpath "$TMPDIR" --server http://db1:8080 --scriptpath /mediawiki \\
              --pass {PASSWORD} Wiki Admin
            mv "$TMPDIR/LocalSettings.php" /etc/mediawiki""")
        with open(self.on_disk(node, "/etc/mediawiki/LocalSettings.php"), "a") as settings:
            settings.write("$wgEnableUploads = true;\n$wgPingback = false;\n$wgSessionCacheType = CACHE_DB;\n")

    def after_start(self, node):
        browser = Browser(node)

        def call(query, fields=None):
            return json.loads(browser.visit(f"{self.api}&{query}", fields).text)

        def token(kind):
            return call(f"action=query&meta=tokens&type={kind}")["query"]["tokens"][f"{kind}token"]

        answer = call("action=clientlogin", {"username": "Admin", "password": PASSWORD, "logintoken": token("login"),
                                             "loginreturnurl": "http://db1/"})
        self.assertEqual(answer["clientlogin"]["status"], "PASS")
        self.token = token("csrf")
        self.headers = cookies_of(browser)

    def write(self, node, key, timeout_s):
        upload = form("file", key, "png", picture_with, filename=f"{key}.png", token=self.token, ignorewarnings="1")
        response = self.ask(node, "POST", f"{self.api}&action=upload", *upload, timeout_s)
        if response.status != 200 or '"result":"Success"' in response.text:
            return response.status
        print(f"{node.name}: {response.text[:200]}")  # the API reports its errors with 200
        return 500

    def read(self, node, keys):
        listed = json.loads(self.download(node, f"{self.api}&action=query&list=allimages&ailimit=max&assert=user"))
        paths = {image["name"].removesuffix(".png").lower(): urllib.parse.urlsplit(image["url"]).path
                 for image in listed["query"]["allimages"]}
        return {key: content_of(key) for key in keys & paths.keys()
                if self.download(node, paths[key]) == picture_with(content_of(key))}


class ForgottenUploads(MediaWiki):
    """The wiki's `litefs init` names only the directory of the databases."""

    test_it_is_whole_after_failovers_and_the_loss_of_all_disks = None

    def adapt(self, line):
        return line.replace("-app-dir /var/lib/mediawiki", "-app-dir /var/lib/mediawiki/data")

    def test_status_names_the_uploads_and_nothing_else(self):
        def uncovered():
            return primary_of(self.nodes).status()["uncovered"]

        self.move()
        self.start()
        clients = Clients(self.nodes, self.write)
        until(lambda: "/var/lib/mediawiki/images" in uncovered()["directories"])
        clients.stop()
        self.assertEqual(uncovered()["directories"], ["/var/lib/mediawiki/images"])
        self.assertIn('files.dir: ["/var/lib/mediawiki/data","/etc/mediawiki","/var/lib/mediawiki/images"]',
                      uncovered()["remedy"])


class Roundcube(Site, trial.Machines):
    """A write logs in, adds a contact, and attaches a file to an unsent message, which only that session can fetch."""

    title = "Roundcube"
    packages = ("roundcube-core", "roundcube-sqlite3", "dovecot-imapd")
    directory = "dbconfig-common/sqlite3/roundcube"
    installed = ("/var/lib/roundcube", "/etc/roundcube", "/var/log/roundcube")

    def start_other_servers(self):
        """Dovecot has a mailbox for any name."""
        mail = self.top / "mail"
        (mail / "homes").mkdir(parents=True)
        shutil.chown(mail / "homes", "www-data", "www-data")
        (mail / "dovecot.conf").write_text(f"""
            base_dir = {mail}/run
            state_dir = {mail}/state
            log_path = {mail}/log
            protocols = imap
            listen = {MAIL_HOST}
            ssl = no
            disable_plaintext_auth = no
            first_valid_uid = 1
            mail_location = maildir:~/Maildir
            passdb {{
              driver = static
              args = password={PASSWORD}
            }}
            userdb {{
              driver = static
              args = uid=www-data gid=www-data home={mail}/homes/%u
            }}
            """)
        server = subprocess.Popen(["dovecot", "-F", "-c", mail / "dovecot.conf"])
        self.addCleanup(server.wait)
        self.addCleanup(server.terminate)

        def is_listening():
            self.assertIsNone(server.poll())
            with socket.socket() as probe:
                return probe.connect_ex((MAIL_HOST, MAIL_PORT)) == 0
        until(is_listening)

    def new_disk(self, node):
        """As the package does, this gives each installation a key of its own."""
        super().new_disk(node)
        with open(self.on_disk(node, "/etc/roundcube/config.inc.php"), "a") as settings:
            settings.write(f"$config['des_key'] = '{secrets.token_hex(12)}';\n")

    def install(self, node):
        self.attachments = {}  # for each key, its session's cookies and its path
        settings = self.on_disk(node, "/etc/roundcube")
        (settings / "debian-db.php").write_text(
            f"<?php\n$dbtype = 'sqlite3';\n$basepath = '/var/lib/{self.directory}';\n$dbname = 'roundcube';\n")
        with open(settings / "config.inc.php", "a") as file:
            file.write(f"$config['imap_host'] = '{MAIL_HOST}:{MAIL_PORT}';\n$config['session_lifetime'] = 1440;\n")
        with open(settings / "apache.conf", "a") as file:
            file.write("Alias /roundcube /var/lib/roundcube/public_html\n")
        self.run_on(node, f"""cd /var/lib/{self.directory}
            sqlite3 roundcube < /usr/share/dbconfig-common/data/roundcube/install/sqlite3
            chown -R www-data:www-data .
            chmod 660 roundcube""")

    def write(self, node, key, timeout_s):
        browser = Browser(node).at(node, timeout_s)

        def found(pattern, response):
            """Roundcube reports its errors with 200."""
            if match := re.search(pattern, f"{response.headers}{response.text}"):
                return match[1]
            raise ConnectionError(response.status)

        def token(path):
            return found(r'"request_token":"(\w+)"', browser.visit(path))

        fields = {"_token": token("/roundcube/"), "_action": "login", "_user": "ada", "_pass": PASSWORD}
        found(r"Location: .*(_task=mail)", browser.visit("/roundcube/?_task=login", fields))
        fields = {"_token": token("/roundcube/?_task=addressbook"), "_source": "0", "_name": key, "_framed": "1"}
        found(r'"(confirmation)"', browser.visit("/roundcube/?_task=addressbook&_action=save", fields))
        message = found(r"Location: .*_id=(\w+)", browser.visit("/roundcube/?_task=mail&_action=compose"))
        path = f"/roundcube/?_task=mail&_id={message}"
        body, headers = form("_attachments[]", key, _token=fields["_token"])
        response = self.ask(node, "POST", f"{path}&_action=upload&_remote=1", body, headers | cookies_of(browser),
                            timeout_s)
        file = found(r"add2attachment_list\W+(rcmfile\w+)", response)
        self.attachments[key] = cookies_of(browser), f"{path}&_action=display-attachment&_file={file}"
        return response.status

    def read(self, node, keys):
        def fetch(cookies, path):
            return trial.insist(node, "GET", path, None, cookies)

        cookies, _ = self.attachments[min(keys)]
        token = re.search(r'"request_token":"(\w+)"', fetch(cookies, "/roundcube/?_task=addressbook").text)
        self.assertTrue(token, "the session has ended")
        cards = fetch(cookies, f"/roundcube/?_task=addressbook&_action=export&_source=0&_token={token[1]}")
        return {key: fetch(*self.attachments[key]).body for key in keys & set(re.findall(r"FN:(\w+)", cards.text))}
