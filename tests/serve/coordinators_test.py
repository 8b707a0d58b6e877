"""A failover with a real etcd and a real Consul. LITEFS_CONSUL names Consul (tests/lease/with_consul)."""

import tempfile
from pathlib import Path

from served import CREATE, WAL, ServeCase, insert, main, primary_of, start_all, write
import leases


class Coordinators(ServeCase):
    def fail_over(self, lease):
        if not leases.server_program(lease):
            self.skipTest(f"{lease} is not installed")
        server = leases.start_server(lease, Path(tempfile.mkdtemp()))
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)
        keys = {**leases.configuration(lease, 0, 2)[lease], "url": f"http://127.0.0.1:{leases.COORDINATOR_PORT}"}
        nodes = start_all([self.node(lease={"type": lease, lease: keys}) for _ in range(2)])
        write(nodes, "app.db", WAL, CREATE, insert(1))
        for node in nodes:
            node.until_rows([1])
        dead = primary_of(nodes)
        dead.kill()
        write(nodes, "app.db", insert(2))
        dead.start().until_rows([1, 2])

    def test_etcd(self):
        self.fail_over("etcd")

    def test_consul(self):
        self.fail_over("consul")


main()
