# What users copy: they see of liblitefs what is installed, the shared library and its public headers.
examples_dep = declare_dependency(link_with: liblitefs_shared, dependencies: [sqlite_dep, threads_dep],
  include_directories: public_inc)
# Each has the oldest standard that its header supports.
example_kv = executable('kv', files('cpp/kv.cc'), dependencies: examples_dep, cpp_args: '--std=c++17')
example_orders = executable('orders', files('cpp/orders.cc'), dependencies: examples_dep,
  cpp_args: [cold_args, '--std=c++20'])
if add_languages('c', required: false, native: false)
  example_guestbook = executable('guestbook', files('c/guestbook.c'), dependencies: examples_dep,
    override_options: ['c_std=c99'])
endif
