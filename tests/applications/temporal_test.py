"""Temporal's development server under faults. LITEFS_TEMPORAL may name the program."""

import trial


class Temporal(trial.Trial):
    title = "Temporal"
    keys = "SELECT workflow_id FROM current_executions"
    environment = {"PATH": [trial.program_directory("temporal", "LITEFS_TEMPORAL")],
                   "TEMPORAL_VERSION_CHECK_DISABLED": "1"}

    def write(self, node, key, timeout_s):
        workflow = {"workflowType": {"name": "note"}, "taskQueue": {"name": "notes"}, "requestId": key}
        return trial.ask(node, "POST", f"/api/v1/namespaces/default/workflows/{key}", workflow,
                         timeout_s=timeout_s).status


trial.main()
