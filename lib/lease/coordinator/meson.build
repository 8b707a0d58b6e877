curl_dep = dependency('libcurl', version: '>=7.87', required: get_option('coordinators'), include_type: 'system')
has_coordinators = curl_dep.found()
if has_coordinators
  lease_sources += files('../../env/net/http_client.cc', 'consul.cc', 'coordinator_lease.cc', 'coordinator_link.cc',
    'coordinator_view.cc', 'etcd.cc')
  # libcurl is loaded at run time. Its own dependency object would put it into the pkg-config file all the same.
  curl_headers_dep = declare_dependency(compile_args: '-idirafter' + curl_dep.get_variable('includedir'))
  lease_deps += [curl_headers_dep, dependency('dl'), json_dep]
else
  lease_sources += files('coordinator_absent.cc')
endif
