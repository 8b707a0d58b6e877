rooms += {'config': {
  'sources': files('application_options.cc', 'backup_keys.cc', 'backup_options.cc', 'changes_options.cc', 'convert.cc',
    'durability.cc', 'files_options.cc', 'hostname.cc', 'key_parsers.cc', 'key_table.cc', 'layers.cc',
    'lease_options.cc', 'litestream/litestream_config.cc', 'open_options.cc', 'options.cc', 'program_options.cc',
    'proxy_options.cc', 'report.cc', 'security_keys.cc', 'value_reader.cc', 'values.cc', 'variables.cc',
    'yaml_tree.cc'),
  'uses': ['tls'],
  'dependencies': yaml_dep,
  'is_cold': true,
}}
