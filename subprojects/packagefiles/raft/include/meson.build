# In this directory, as the sources include "../include/raft.h".
configure_file(input: 'raft.h.in', output: 'raft.h', configuration: {'enable_v0': 'no'})
