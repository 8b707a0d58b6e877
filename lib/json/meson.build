rooms += {'json': {
  'sources': files('json.cc'),
  'uses': ['base'],
  'dependencies': jansson_dep,
}}
