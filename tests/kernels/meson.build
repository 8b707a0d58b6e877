# Nodes under Debian's own kernels, in qemu (guest.py). A sanitizer's program would be too slow there.
if get_option('b_sanitize') == 'none'
  kernel_settings = web_settings + {
    'suite': 'slow',
    'env': web_settings['env'] + ['LITEFS_KERNEL_CACHE=' + meson.project_build_root() / 'kernels'],
  }
  # It is among the longest, so it starts first.
  test('kernels', python, args: files('cluster_test.py'), priority: 1, kwargs: kernel_settings)
  test('gvisor', python, args: files('gvisor_test.py'),
    kwargs: web_settings + {'depends': [litefs_exe, litefs_extension], 'env': web_settings['env'] + extension_env})
  foreach front_end : ['mount', 'serve']
    test('power-cuts-' + front_end, python, args: [files('power_cut_test.py'), front_end], kwargs: kernel_settings)
  endforeach
endif
