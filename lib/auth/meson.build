auth_lib = static_library('litefs-auth', files('token.cc', 'token_ledger.cc'),
  dependencies: tls_dep, include_directories: lib_inc, cpp_args: room_args, pic: true)
auth_dep = declare_dependency(link_with: auth_lib, dependencies: tls_dep)
