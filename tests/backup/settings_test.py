"""A node's and a command's settings for S3, with MinIO."""

import shlex

from support.backed_up import BackupCase, sync
from support.case import main
from support.node import CREATE, LITEFS, WAL, insert, until


class Settings(BackupCase):
    def setUp(self):
        super().setUp()
        self.use_s3()

    def environment_of_exec(self, **keys):
        """Also checks that the node uploads, and that the application can wait for that."""
        node = self.backed_up_node(**keys)
        script = (f"cd {node.directory} && until {LITEFS} backup sync; do sleep 0.1; done && "
                  "env > new && mv new environment && exec sleep infinity")
        node.configure(exec=f"sh -c {shlex.quote(script)}").start().sql("app.db", WAL, CREATE, insert(1))
        sync(node)
        until((node.directory / "environment").exists)
        return (node.directory / "environment").read_text()

    def test_an_application_shares_the_credentials_by_default(self):
        self.assertIn(f"AWS_SECRET_ACCESS_KEY={self.minio.secret_key}\n", self.environment_of_exec())

    def test_temporary_credentials_can_be_hidden_from_it(self):
        made = self.minio.temporary_credentials()
        self.variables.update(AWS_ACCESS_KEY_ID=made["AccessKeyId"], AWS_SECRET_ACCESS_KEY=made["SecretAccessKey"],
                              AWS_SESSION_TOKEN=made["SessionToken"])
        self.assertNotRegex(self.environment_of_exec(hide_credentials=True), "AWS_(ACCESS|SECRET|SESSION)")

    def test_the_credentials_of_litestream_can_be_hidden_from_it(self):
        self.variables.update(AWS_ACCESS_KEY_ID="", AWS_SECRET_ACCESS_KEY="",
                              LITESTREAM_ACCESS_KEY_ID=self.minio.access_key,
                              LITESTREAM_SECRET_ACCESS_KEY=self.minio.secret_key)
        self.assertNotRegex(self.environment_of_exec(hide_credentials=True), "LITESTREAM_(ACCESS|SECRET)")

    def test_a_node_and_a_command_take_the_server_from_the_url(self):
        self.variables["AWS_ENDPOINT_URL_S3"] = self.minio.endpoint
        self.url += f"/?endpoint=localhost:{self.relay.port}"
        node = self.backed_up_node().start()
        node.sql("app.db", WAL, CREATE, insert(1))
        node.stop()
        self.assertGreater(self.relay.count("PUT"), 0)
        for self.url in self.url, f"s3://backups.localhost:{self.relay.port}/{self.prefix}":
            self.relay.clear()
            self.assertEqual(self.rows_in(self.restore("app.db")), [1])
            self.assertGreater(self.relay.count("GET"), 0)

    def test_it_keeps_credentials_of_its_own(self):
        self.variables.update(STORE_SECRET=self.minio.secret_key, AWS_SECRET_ACCESS_KEY="own")
        seen = self.environment_of_exec(hide_credentials=True, access_key_id=self.minio.access_key,
                                        secret_access_key="${STORE_SECRET}")
        self.assertNotIn("STORE_SECRET", seen)
        self.assertIn("AWS_SECRET_ACCESS_KEY=own\n", seen)

    def test_a_restore_can_name_the_bucket_in_the_host(self):
        node = self.backed_up_node().start()
        node.sql("app.db", WAL, CREATE, insert(1))
        node.stop()
        restored = self.restore("app.db", "-endpoint", f"http://localhost:{self.relay.port}", "-path-style", "false")
        self.assertEqual(self.rows_in(restored), [1])
        self.assertEqual(self.relay.requests[-1].headers["host"], f"backups.localhost:{self.relay.port}")

    def test_a_wrong_value_gets_one_line(self):
        for *flag, why in (("-from", "s3://a--use1-az4--x-s3/b", "S3 Express"), ("-path-style", "maybe", "true"),
                           ("-time", "soon", "is not a time"), ("-txid", "x", "in hex")):
            done, _ = self.try_restore("app.db", *flag)
            self.assertRegex(done.stderr, rf"\Alitefs: {flag[0]}: .*{why}.*\n\Z")
            self.assertEqual(done.returncode, 2)


main()
