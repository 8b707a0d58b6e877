backup_store_deps = [config_dep, curl_client_dep, http_dep, json_dep, tls_dep, xxhash_dep]
backup_store_lib = static_library('litefs-backup-store',
  files('access_token.cc', 'aws_credentials.cc', 'aws_settings.cc', 'aws_text.cc', 'azure_credentials.cc',
    'azure_store.cc', 'bucket_store.cc', 'directory_store.cc', 'expected_mount.cc', 'google_credentials.cc',
    'google_store.cc', 'open_store.cc', 'retrying_store.cc', 's3_errors.cc', 's3_request.cc', 's3_store.cc'),
  dependencies: backup_store_deps, include_directories: lib_inc, cpp_args: cold_room_args, pic: true)
backup_store_dep = declare_dependency(link_with: backup_store_lib, dependencies: backup_store_deps)
