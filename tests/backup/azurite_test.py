"""The store in Azure, with Microsoft's emulator."""

import base64
import sys

from cloud_stores_test import AnyCloud, CloudNodeCase
from stores_test import StoreCase
from support import sandbox
from support.azurite import Azurite
from support.case import run_cases
from support.clouds import AzureFake


class Emulated(AnyCloud, StoreCase):
    def setUp(self):
        super().setUp()
        self.cloud = Azurite.shared()
        self.identities = self.enterContext(AzureFake())
        self.prefix = self.top.name

    def credentials(self):
        return {"account-key": self.cloud.key}

    def open(self, keys=None):
        return self.driven({"url": self.cloud.url(self.prefix), "endpoint": self.cloud.endpoint, **self.credentials(),
                            **(keys or {})}, self.identities.environment())

    def test_a_wrong_key_is_named(self):
        store = self.open({"account-key": base64.b64encode(b"other").decode(), "sas-token": ""})
        self.refused("read only", "from backup.account-key have a wrong secret", store.list)


class EmulatedWithSas(Emulated):
    def credentials(self):
        return {"sas-token": "?" + self.cloud.sas("rwdl")}

    def test_a_missing_bucket_is_no_empty_store(self):
        store = self.open({"url": self.cloud.url().replace("backups", "missing")})
        for call, *arguments in self.each_call(store):
            self.assertNotEqual(self.outcome(call, *arguments), "not found")

    def test_a_missing_permission_is_named(self):
        store = self.open({"sas-token": self.cloud.sas("rl")})
        self.assertEqual(store.list(), [])
        message = self.refused("read only", "they need the permissions read, write, delete", store.put, "a", b"x")
        self.assertNotIn("sig=", message)


class Node(CloudNodeCase):
    def test_a_node_backs_up_and_a_restore_gives_the_rows(self):
        cloud = Azurite.shared()
        self.variables.update(self.enterContext(AzureFake()).environment(), LITESTREAM_AZURE_ACCOUNT_KEY=cloud.key)
        self.assertNotIn(cloud.key, self.backs_up_and_restores(cloud))


if __name__ == "__main__":
    sys.exit(sandbox.run(run_cases, needs_fuse=False))
