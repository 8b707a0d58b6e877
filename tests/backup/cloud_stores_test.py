"""The stores in Google Cloud Storage and Azure Blob Storage, with the fakes of tests/support/clouds.py: the cases of
all stores, then faults, settings and credentials. Each secret has the word "hidden", which no message may repeat.
"""

import base64
import json
import shlex
import sys

from driven_store import Refused
from stores_test import AnyStore, StoreCase
from support import sandbox
from support.backed_up import BackupCase, sync
from support.case import run_cases
from support.clouds import AzureFake, GoogleFake
from support.node import CREATE, WAL, insert, until


class AnyCloud(AnyStore):
    """What a real server's emulator can show too."""

    @staticmethod
    def each_call(store):
        return (store.get, "a"), (store.get, "a", 0, 1), (store.put, "a", b"x"), (store.list,), (store.remove, "a")

    def outcome(self, call, *arguments):
        with self.assertRaises(Refused) as caught:
            call(*arguments)
        return caught.exception.code

    def test_a_prefix_may_have_any_characters(self):
        self.prefix += "/a b+c&d=%2F~<'\">;*#@/ü日本"
        self.works(store := self.open())
        self.assertEqual(store.list("a/", "a/a"), ["a/b=20"])

    def test_a_missing_bucket_is_no_empty_store(self):
        store = self.open({"url": self.cloud.url("a").replace("backups", "missing")})
        for call, *arguments in self.each_call(store):
            self.refused("invalid", "there is no (bucket|container) missing.*; correct the URL", call, *arguments)

    def test_a_missing_object_is_not_replaced(self):
        store = self.open()
        store.put("a", b"x")
        version = store.versioned("a").version
        store.remove("a")
        self.refused("exists", "has changed", store.replace, "a", b"y", version)


class AnyFake(AnyCloud):
    def setUp(self):
        super().setUp()
        self.cloud = self.enterContext(self.fake())
        self.prefix = "prefix"

    def open(self, keys=None, variables=None):
        return self.driven({"url": self.cloud.url(self.prefix), "endpoint": self.cloud.endpoint, **(keys or {})},
                           {**self.cloud.environment(), **(variables or {})})

    def refused(self, *arguments):
        message = super().refused(*arguments)
        self.assertNotIn("hidden", message)
        return message

    def last_token(self):
        return self.cloud.requests[-1].headers["authorization"].removeprefix("Bearer ")

    def renews(self, store, proofs, between=lambda: None):
        """A token lasts for 600 s, and is renewed after half of that."""
        self.works(store)
        between()
        for shift_s, fetches in (100, 1), (400, 2):
            self.cloud.life_s = 600 + shift_s
            store.call("clock", shift_s * 1000)
            until(lambda: self.works(store) or self.last_token() in self.cloud.tokens[fetches - 1:])
            self.assertEqual(len(self.cloud.tokens), fetches)
        self.assertEqual(self.cloud.proofs, proofs)

    def test_an_object_has_its_age_by_the_clock_of_the_store(self):
        self.works(store := self.open())
        self.cloud.objects["prefix/a/b"].written -= 100_000
        self.assertAlmostEqual(store.versioned("a/b").age_ms, 100_000_000, delta=3_600_000)

    def test_another_kind_of_server_is_taken_neither_for_an_empty_store_nor_for_a_good_one(self):
        store = self.open()
        for status, calls in ((404, self.each_call(store)), (302, [(store.get, "a")]),
                              (200, [(store.put, "a", b"x"), (store.list,), (store.versioned, "a")])):
            for body in "<html>Welcome</html>", "Not Found", "{}", "":
                for call, *arguments in calls:
                    self.cloud.answers = [(status, {}, body)] * 2
                    self.refused("invalid", "check backup.endpoint", call, *arguments)

    def test_no_part_of_a_listing_passes_for_the_whole(self):
        self.works(store := self.open())
        body = self.cloud.serve(self.cloud.requests[-1])[2]
        whole = json.dumps(body) if isinstance(body, dict) else body
        for length in range(len(whole)):
            self.cloud.answers = [(200, {}, whole[:length])]
            self.refused("invalid", "is no listing", store.list)

    def test_each_refusal_has_its_code(self):
        store = self.open()
        for status, code in (408, "unavailable"), (429, "unavailable"), (503, "unavailable"), (400, "invalid"):
            self.cloud.answers = [self.cloud.error(status, "Why")]
            said = f"^write {self.cloud.url('prefix')}/a: the store answers {status} Why: Made by the fake.$"
            self.refused(code, said, store.put, "a", b"x", "put-if-absent")
        self.cloud.answers = [self.cloud.error(403, "Why")]
        self.refused("read only", "are refused; they need .*the role Storage", store.remove, "a")

    def test_a_call_goes_on_with_a_new_token_if_the_store_refuses_the_old_one(self):
        self.works(store := self.open())
        self.cloud.tokens.clear()
        self.works(store)
        self.assertEqual(len(self.cloud.proofs), 2)
        self.cloud.answers = [self.cloud.error(401, "Why")] * 2
        self.refused("read only", "metadata serv.* are unknown to the store, or have expired", store.list)

    def test_the_old_token_serves_while_its_source_is_away(self):
        self.works(store := self.open())
        self.cloud.token_status = 503
        store.call("clock", 400_000)
        self.works(store)
        store.call("clock", 601_000)
        self.refused("unavailable", "there are no credentials; set .* it answers 503", store.list)
        self.cloud.token_status = 403
        self.refused("read only", r"there are no credentials; set .* it answers 403 invalid_grant: No\)$", store.list)

    def test_a_token_does_not_travel_in_the_clear(self):
        elsewhere = f"http://0.0.0.0:{self.cloud.server_port}"  # the fake too, by a name that is not loopback's
        self.refused("read only", "must use https", self.open({"endpoint": elsewhere}).list)
        self.assertEqual(self.cloud.requests, [])


class Google(AnyFake, StoreCase):
    fake = GoogleFake

    def with_file(self, **fields):
        (file := self.top / "key.json").write_text(json.dumps({"token_uri": self.cloud.endpoint + "/token", **fields}))
        return self.open({}, {"GOOGLE_APPLICATION_CREDENTIALS": str(file)})

    def test_the_token_of_the_metadata_server_is_renewed(self):
        self.renews(self.open({"url": "gcs://backups"}), ["metadata"] * 2)
        self.assertEqual(list(self.cloud.objects), ["a/b"])

    def test_a_service_account_signs_for_its_token(self):
        key, self.cloud.public_key = self.top / "key.pem", self.top / "public.pem"
        sandbox.command("openssl", "genrsa", "-out", key, 2048)
        sandbox.command("openssl", "rsa", "-in", key, "-pubout", "-out", self.cloud.public_key)
        store = self.with_file(type="service_account", client_email="a@b", private_key_id="k",
                               private_key=key.read_text())
        self.renews(store, [("a@b", "k")] * 2)
        locked = sandbox.command("openssl", "rsa", "-in", key, "-aes128", "-passout", "pass:word")
        other = sandbox.command("openssl", "genpkey", "-algorithm", "ed25519")
        for text, why in ("hidden", "cannot be read"), (locked, "cannot be read"), (other, "is no RSA key"):
            self.refused("read only", "CREDENTIALS: the private key " + why,
                         self.with_file(type="service_account", private_key=text).list)

    def test_the_login_of_gcloud_is_found(self):
        (folder := self.top / ".config/gcloud").mkdir(parents=True)
        (folder / "application_default_credentials.json").write_text(json.dumps({
            "type": "authorized_user", "client_id": "id", "client_secret": "hidden", "refresh_token": "1//hidden+",
            "token_uri": self.cloud.endpoint + "/token"}))
        self.works(self.open({}, {"CLOUDSDK_CONFIG": str(folder)}))
        self.works(self.open({}, {"CLOUDSDK_CONFIG": "", "HOME": str(self.top)}))
        self.assertEqual(self.cloud.proofs, [("id", "hidden", "1//hidden+")] * 2)

    def test_a_wrong_file_is_named_and_no_other_source_is_tried(self):
        self.refused("read only", "has the type external_account", self.with_file(type="external_account").list)
        self.refused("read only", "is no JSON file with credentials", self.with_file().list)
        elsewhere = f"http://0.0.0.0:{self.cloud.server_port}/token"
        self.refused("read only", "must use https", self.with_file(type="authorized_user", token_uri=elsewhere).list)
        for value, why in (str(self.top / "none"), "cannot be read"), ('{"private_key": "hidden"}', "not its content"):
            self.refused("read only", why, self.open({}, {"GOOGLE_APPLICATION_CREDENTIALS": value}).list)
        self.assertEqual(self.cloud.proofs, [])

    def test_an_emulator_gets_no_credentials(self):
        store = self.open({"endpoint": ""}, {"STORAGE_EMULATOR_HOST": self.cloud.host})
        self.refused("read only", "STORAGE_EMULATOR_HOST sends no credentials", store.list)
        self.cloud.needs_token = False
        for host in self.cloud.host, self.cloud.endpoint + "/storage/v1/":
            self.works(self.open({"endpoint": ""}, {"STORAGE_EMULATOR_HOST": host}))
        self.assertEqual(self.cloud.proofs, [])
        self.refused("invalid", "^STORAGE_EMULATOR_HOST: ", self.open, {"endpoint": ""},
                     {"STORAGE_EMULATOR_HOST": "a b"})

    def test_a_404_in_other_words_counts_only_if_a_listing_agrees(self):
        self.works(store := self.open())
        for key, code in ("a", "not found"), ("c", "not found"), ("a/b", "unavailable"):
            self.cloud.answers = [(404, {}, "Not Found")]
            self.assertEqual(self.outcome(store.get, key), code)

    def test_a_missing_object_counts_only_in_a_bucket_that_has_been_seen(self):
        self.cloud.answers = [(404, {}, "No such object: missing/a")]
        self.refused("invalid", "there is no bucket", self.open({"url": "gs://missing"}).get, "a")
        store = self.open()
        for count in 2, 1:
            self.cloud.requests.clear()
            self.assertEqual((self.outcome(store.get, "a"), len(self.cloud.requests)), ("not found", count))

    def test_an_upload_that_arrives_damaged_may_be_repeated(self):
        store = self.open()
        for answer in ((200, {}, {"generation": "1", "md5Hash": "other"}),
                       self.cloud.error(400, "invalid", "Provided MD5 hash does not match")):
            self.cloud.answers = [answer]
            self.assertEqual(self.outcome(store.put, "a", b"x"), "unavailable")


class Azure(AnyFake, StoreCase):
    fake = AzureFake
    OTHER_KEY = base64.b64encode(b"other").decode()

    def test_each_place_of_a_key_or_a_sas_token_comes_before_the_later_ones(self):
        key, sas = self.cloud.key, self.cloud.sas
        places = [("sas-token", "?" + sas, "sig=other"), ("account-key", key, self.OTHER_KEY),
                  ("LITESTREAM_AZURE_SAS_TOKEN", sas, "sig=other"),
                  ("LITESTREAM_AZURE_ACCOUNT_KEY", key, self.OTHER_KEY),
                  ("AZURE_STORAGE_CONNECTION_STRING", f"AccountName=account1;AccountKey={key};",
                   f"AccountName=account1;AccountKey={self.OTHER_KEY}"),
                  ("AZURE_STORAGE_SAS_TOKEN", "?" + sas, "sig=other"), ("AZURE_STORAGE_KEY", key, self.OTHER_KEY),
                  ("AZURE_STORAGE_ACCOUNT_KEY", key, self.OTHER_KEY)]
        for first, (name, right, _) in enumerate(places):
            values = {name: right, **{later: wrong for later, _, wrong in places[first + 1:]}}
            self.works(self.open({name: value for name, value in values.items() if name.islower()},
                                 {name: value for name, value in values.items() if name.isupper()}))
        self.assertEqual(self.cloud.proofs, [])

    def test_the_account_comes_from_a_key_the_url_or_a_variable(self):
        bare, key = {"url": "abs://backups/prefix"}, {"account-key": self.cloud.key}
        self.works(self.open({"url": "abs://other@backups/prefix", "account-name": "account1", **key}))
        self.works(self.open(key, {"AZURE_STORAGE_ACCOUNT": "other"}))
        self.works(self.open({**bare, **key}, {"AZURE_STORAGE_ACCOUNT": "account1"}))
        connection = f"AccountName=account1;BlobEndpoint={self.cloud.endpoint}/;SharedAccessSignature={self.cloud.sas}"
        self.works(self.open({**bare, "endpoint": ""}, {"AZURE_STORAGE_CONNECTION_STRING": connection}))
        self.refused("invalid", "names no storage account; write abs://ACCOUNT@", self.open, bare)

    def test_the_variables_of_another_account_are_left_alone(self):
        self.works(self.open({}, {"AZURE_STORAGE_ACCOUNT": "other", "AZURE_STORAGE_KEY": self.OTHER_KEY,
                                  "AZURE_STORAGE_CONNECTION_STRING": f"AccountName=other;AccountKey={self.OTHER_KEY}"}))
        self.assertEqual(len(self.cloud.proofs), 1)

    def test_each_wrong_setting_is_named(self):
        self.refused("read only", "from backup.account-key have a wrong secret for the account account1",
                     self.open({"account-key": self.OTHER_KEY}).list)
        self.refused("read only", "from backup.sas-token are unknown", self.open({"sas-token": "sig=hidden"}).list)
        for name, why in ("AZURE_STORAGE_KEY", "base64"), ("AZURE_STORAGE_SAS_TOKEN", "a SAS token is"):
            self.refused("invalid", f"^{name}: .*{why}", self.open, {}, {name: "hidden word"})
        self.refused("read only", "needs AZURE_TENANT_ID", self.open({}, {"AZURE_CLIENT_SECRET": "hidden"}).list)
        store = self.open({"account-key": self.cloud.key})
        store.call("clock", 7_200_000)
        self.refused("invalid", "this machine's clock is wrong", store.list)

    def test_the_token_of_a_machine_is_renewed(self):
        self.renews(self.open(), [("true", None)] * 2)

    def test_an_identity_that_is_being_set_up_is_waited_for(self):
        store = self.open()
        for self.cloud.token_status in 404, 410:
            self.refused("unavailable", f"it answers {self.cloud.token_status}", store.list)
        self.cloud.token_status = 200
        self.works(store)

    def test_the_token_of_an_app_service_is_renewed(self):
        self.renews(self.open({}, {"IDENTITY_ENDPOINT": self.cloud.endpoint + "/msi/token", "IDENTITY_HEADER": "hidden",
                                   "AZURE_CLIENT_ID": "id"}), [("hidden", "id")] * 2)

    def test_the_token_of_a_workload_is_renewed_with_the_present_file(self):
        (file := self.top / "token").write_text("first+&\n")
        store = self.open({}, {"AZURE_FEDERATED_TOKEN_FILE": str(file), "AZURE_TENANT_ID": "t",
                               "AZURE_CLIENT_ID": "id"})
        self.renews(store, [("t", "id", "first+&"), ("t", "id", "second")], lambda: file.write_text("second"))

    def test_the_token_of_a_service_principal_is_renewed(self):
        store = self.open({}, {"AZURE_CLIENT_SECRET": "hidden~", "AZURE_TENANT_ID": "t", "AZURE_CLIENT_ID": "id"})
        self.renews(store, [("t", "id", "hidden~")] * 2)

    def test_a_listing_begins_at_its_key_unless_the_server_is_too_old(self):
        for number in range(9):
            self.cloud.keep(f"prefix/{number}", b"x")
        for self.cloud.newest_version, counts in ("2026-02-06", [1, 1]), ("2025-11-05", [4, 3]):
            store = self.open()
            for count in counts:
                self.cloud.requests.clear()
                self.assertEqual((store.list("", "6"), len(self.cloud.requests)), (["7=1", "8=1"], count))

    def test_the_directories_of_a_hierarchical_namespace_are_no_objects(self):
        blobs = "".join(f"<Blob><Name>prefix/{name}</Name><Properties><ResourceType>{kind}</ResourceType>"
                        "<Content-Length>0</Content-Length></Properties></Blob>"
                        for name, kind in (("a", "directory"), ("a/b", "file")))
        self.cloud.answers = [(200, {}, f"<EnumerationResults><Blobs>{blobs}</Blobs></EnumerationResults>")]
        self.assertEqual(self.open().list(), ["a/b=0"])

    def test_only_the_answer_to_a_condition_says_that_an_object_exists(self):
        store = self.open()
        for status, name, code in ((409, "BlobImmutableDueToPolicy", "read only"), (412, "LeaseIdMissing", "invalid"),
                                   (409, "BlobArchived", "invalid"), (404, "BlobNotFound", "invalid"),
                                   (400, "Md5Mismatch", "unavailable"), (412, "ConditionNotMet", "exists")):
            self.cloud.answers = [self.cloud.error(status, name)]
            self.assertEqual(self.outcome(store.put, "a", b"x", "put-if-absent"), code, name)


class CloudNodeCase(BackupCase):
    def backs_up_and_restores(self, cloud):
        """With backup.hide-credentials. Returns the application's environment."""
        self.url = cloud.url("app")
        node = self.backed_up_node(endpoint=cloud.endpoint, hide_credentials=True)
        script = f"cd {node.directory} && env > new && mv new environment && exec sleep infinity"
        node.configure(exec=f"sh -c {shlex.quote(script)}").start().sql("app.db", WAL, CREATE, insert(1))
        sync(node)
        node.sql("app.db", insert(2))
        until((node.directory / "environment").exists)
        node.stop()
        self.assertEqual(self.rows_in(self.restore("app.db", "-endpoint", cloud.endpoint)), [1, 2])
        return (node.directory / "environment").read_text()


class Nodes(CloudNodeCase):
    def test_a_node_backs_up_to_google_and_a_restore_gives_the_rows(self):
        cloud = self.enterContext(GoogleFake())
        cloud.page_size, cloud.write_spacing_s = 1000, 1
        (file := self.top / "login.json").write_text(json.dumps({
            "type": "authorized_user", "client_id": "id", "client_secret": "s", "refresh_token": "r",
            "token_uri": cloud.endpoint + "/token"}))
        self.variables.update(cloud.environment(), GOOGLE_APPLICATION_CREDENTIALS=str(file), AWS_SESSION_TOKEN="own")
        seen = self.backs_up_and_restores(cloud)
        self.assertNotIn("GOOGLE_APPLICATION_CREDENTIALS", seen)
        self.assertIn("AWS_SESSION_TOKEN=own", seen)
        self.assertEqual(set(cloud.proofs), {("id", "s", "r")})

    def backs_up_to_azure(self, **variables):
        cloud = self.enterContext(AzureFake())
        cloud.page_size = 1000
        self.variables.update(cloud.environment(), **variables)
        seen = self.backs_up_and_restores(cloud)
        self.assertNotIn(cloud.key, seen)
        self.assertEqual(cloud.proofs, [])
        return seen

    def test_a_node_backs_up_to_azure_and_a_restore_gives_the_rows(self):
        self.backs_up_to_azure(AZURE_STORAGE_KEY=AzureFake.key)

    def test_an_application_keeps_its_own_key_for_azure(self):
        seen = self.backs_up_to_azure(LITESTREAM_AZURE_ACCOUNT_KEY=AzureFake.key, COPY=f"Key={AzureFake.key}",
                                      AZURE_STORAGE_KEY="own")
        self.assertIn("AZURE_STORAGE_KEY=own\n", seen)


if __name__ == "__main__":
    sys.exit(sandbox.run(run_cases, needs_fuse=False))
