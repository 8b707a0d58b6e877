lease_sources += files('coordinator_lease.cc', 'coordinator_view.cc')
lease_uses += 'json'
has_coordinators = curl_dep.found() and get_option('coordinators').allowed()
if has_coordinators
  lease_sources += files('../../env/net/http_client.cc', 'consul.cc', 'coordinator_link.cc', 'etcd.cc')
  lease_uses += 'curl_client'
else
  lease_sources += files('coordinator_absent.cc')
endif
