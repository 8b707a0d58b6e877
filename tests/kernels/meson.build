# Nodes under Debian's own kernels, in qemu (guest.py).
kernel_settings = web_settings + {
  'suite': 'slow',
  'env': web_settings['env'] + ['LITEFS_KERNEL_CACHE=' + meson.project_build_root() / 'kernels'],
}
# It is among the longest, so it starts first.
test('kernels', python, args: files('cluster_test.py'), priority: 1, kwargs: kernel_settings)
test('gvisor', python, args: files('gvisor_test.py'), kwargs: with_extension)
foreach front_end : ['mount', 'serve']
  test('power-cuts-' + front_end, python, args: [files('power_cut_test.py'), front_end], priority: 1,
    kwargs: kernel_settings)
endforeach
