tools_sources += files('webhook.cc')
