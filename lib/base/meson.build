rooms += {'base': {
  'sources': files('check.cc', 'file_choice.cc', 'log.cc', 'repeat_log.cc', 'result.cc', 'time_parse.cc',
    'time_scan.cc', 'types.cc', 'unit_text.cc'),
}}
