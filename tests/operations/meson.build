# What operators do to a running cluster, with whole nodes.
foreach name : ['authority', 'unknown_databases', 'lease_change', 'commit_outcome', 'busy_neighbour']
  test(name.replace('_', '-'), python, args: files(name + '_test.py'), kwargs: web_settings)
endforeach

# Python cannot load an extension that is built with a sanitizer.
extension_env = get_option('b_sanitize') == 'none' ? ['LITEFS_EXTENSION=' + litefs_extension.full_path()] : []
test('broken-disks', python, args: files('broken_disks_test.py'),
  kwargs: web_settings + {'depends': [litefs_exe, litefs_extension], 'env': web_settings['env'] + extension_env})
test('pools', python, args: files('pools_test.py'),
  kwargs: web_settings + {'depends': [litefs_exe, litefs_extension], 'env': web_settings['env'] + extension_env})
test('incidents', python, args: files('incidents_test.py'),
  kwargs: web_settings + {'depends': [litefs_exe, litefs_extension], 'env': web_settings['env'] + extension_env})
