# The live feed of changed rows.
rooms += {'changes': {
  'sources': files('event_lines.cc', 'feed.cc', 'feed_board.cc', 'feed_directory.cc', 'feed_reader.cc',
    'feed_service.cc', 'feed_state.cc', 'feed_warnings.cc', 'own_events.cc', 'row_log.cc', 'shadow_file.cc',
    'transcriber.cc'),
  'uses': ['history', 'node', 'rows'],
  'precompiled': 'roles',
}}
