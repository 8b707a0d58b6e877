lease_sources = []
lease_deps = [config_dep, env_dep]

# raft

# ---

# coordinators

# ---
