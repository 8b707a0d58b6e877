# libraft's event core, without its own disk and network: static, and not installed.
project('raft', 'c', version: '0.22.1', license: 'LGPL-3.0-only WITH LGPL-3.0-linking-exception')

subdir('include')
sources = []
foreach name : ['byte', 'client', 'configuration', 'convert', 'election', 'entry', 'err', 'heap', 'membership',
                'message', 'progress', 'raft', 'random', 'recv', 'recv_append_entries', 'recv_append_entries_result',
                'recv_install_snapshot', 'recv_request_vote', 'recv_request_vote_result', 'recv_timeout_now',
                'replication', 'restore', 'state', 'timeout', 'tracing', 'trail']
  sources += 'src' / name + '.c'
endforeach
# Without assertions, as Debian builds it: some of them are about what a peer has sent.
raft_lib = static_library('raft', sources, include_directories: include_directories('include'),
  c_args: ['-w', '-D_GNU_SOURCE', '-DNDEBUG'], gnu_symbol_visibility: 'hidden',
  override_options: ['c_std=none', 'optimization=2', 'unity=off'], pic: true, install: false)
raft_dep = declare_dependency(link_with: raft_lib, include_directories: include_directories('include'))
