rooms += {'backup_store': {
  'sources': files('access_token.cc', 'aws_credentials.cc', 'aws_settings.cc', 'aws_text.cc', 'azure_credentials.cc',
    'azure_store.cc', 'bucket_store.cc', 'directory_store.cc', 'expected_mount.cc', 'google_credentials.cc',
    'google_store.cc', 'open_store.cc', 'retrying_store.cc', 's3_errors.cc', 's3_request.cc', 's3_store.cc'),
  'uses': ['config', 'curl_client', 'http', 'json'],
  'dependencies': xxhash_dep,
  'is_cold': true,
}}
