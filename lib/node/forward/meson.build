node_sources += files('forwarder.cc', 'forwarding.cc', 'turn_keeper.cc', 'turn_state.cc')
