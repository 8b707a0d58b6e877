"""What the manual promises of each row. It knows rows and disks, and nothing of positions or checksums."""

# With the last three, unless at=commit, a write counts as acknowledged when `litefs sync` has confirmed it.
DURABILITIES = ("async", "quorum", "response", "backup", "standby-or-backup")


class Violation(AssertionError):
    def __init__(self, rule, detail):
        super().__init__(f"{rule}: {detail}")
        self.rule = rule


class Model:
    def __init__(self, node_count, protected_rows):
        self.protected_rows = protected_rows  # returns those whose loss no fault and no advice excuses now
        self.last_row = 0
        self.disks = [set() for _ in range(node_count)]  # the rows that each node is known to have had
        self.replicated = set()  # these must stay in the database
        self.stored = set()  # the last that the backup has confirmed
        self.relies_on_store = False  # a node may go on from the backup alone, though commits were confirmed

    def new_row(self):
        self.last_row += 1
        return self.last_row

    def on_disks(self):
        return set().union(*self.disks)

    def lose_disk(self, number):
        self.disks[number] = set()
        self.go_on_from(self.on_disks() | self.stored)

    def lose_store(self):
        self.stored = set()
        self.go_on_from(set.intersection(*self.disks) if self.relies_on_store else self.on_disks())

    def go_on_from(self, rows):
        """After lost files, a restore or a forced promotion, other rows may end in lost states."""
        self.replicated &= rows | self.protected_rows()

    def check_restored(self, confirmed, restored):
        if restored is None or not confirmed <= restored:
            raise Violation("what was confirmed can be restored",
                            f"the rows {confirmed} were confirmed, and a restore gives {restored or 'nothing'}")
        self.stored = restored

    def check_settled(self, live, set_aside):
        """All nodes have the rows `live`, and their lost states those of set_aside()."""
        if gone := self.replicated - live:
            raise Violation("replicated commits stay", f"{gone} have left the database")
        if (gone := self.on_disks() - live) and (gone := gone - set_aside()):
            raise Violation("a recovery destroys nothing", f"{gone} are in no database and in no lost state")
        self.replicated = set(live)
        self.disks = [set(live) for _ in self.disks]
