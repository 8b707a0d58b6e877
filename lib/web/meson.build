# `#include <FILE.h>` is the text of FILE.
foreach file : ['openapi.json', 'page.css', 'page.html', 'page.js']
  configure_file(input: file, output: file + '.h',
    command: [find_program('python3'), files('embed.py'), '@INPUT@', '@OUTPUT@'])
endforeach

rooms += {'web': {
  'sources': files('access_control.cc', 'answers.cc', 'api.cc', 'backup_api.cc', 'browser_guard.cc', 'catalog_api.cc',
    'changes_api.cc', 'database_api.cc', 'erase_api.cc', 'event_feed.cc', 'event_replay.cc', 'importer.cc', 'kept_api.cc',
    'metrics_text.cc', 'monitor.cc', 'operation_http.cc', 'overview.cc', 'peers/erasure.cc', 'peers/token_exchange.cc',
    'report.cc', 'role_api.cc', 'sync_api.cc', 'token_keeper.cc', 'totals.cc', 'transfers.cc', 'web_service.cc'),
  'uses': ['auth', 'http', 'node'],
  'is_cold': true,
  'private': declare_dependency(include_directories: '.'),
  'precompiled': 'roles',
}}
