"""Debian's Redmine under faults. Its clients share one session, which has to outlast the failovers."""

import redmine
import trial
from browser import Browser, until_done


class Redmine(redmine.Redmine, trial.Trial):
    def after_start(self, node):
        self.make_account(node)
        self.session = Browser(node)
        until_done(lambda: self.log_in(self.session))

    def write(self, node, key, timeout_s):
        return self.edit(self.session.at(node, timeout_s), key)


trial.needs(*Redmine.tool)
trial.main()
