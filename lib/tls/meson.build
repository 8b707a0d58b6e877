tls_lib = static_library('litefs-tls',
  files('authority.cc', 'cipher.cc', 'credentials.cc', 'crypto.cc', 'failure_limit.cc', 'handshake.cc', 'openssl.cc',
    'secret.cc', 'secure_listener.cc', 'secure_loop.cc', 'secure_stream.cc', 'security.cc', 'session.cc',
    'content_md5.cc', 'rsa_signature.cc'),
  dependencies: [env_dep, openssl_dep], include_directories: lib_inc, cpp_args: room_args, pic: true)
tls_dep = declare_dependency(link_with: tls_lib, dependencies: [env_dep, openssl_dep])
