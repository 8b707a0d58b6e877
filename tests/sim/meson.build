if host_machine.cpu_family() == 'x86_64'
  simulator = executable('litefs-sim',
    files('tracer/disk.cc', 'tracer/files.cc', 'tracer/kernel.cc', 'tracer/main.cc', 'tracer/network.cc',
      'tracer/processes.cc', 'tracer/scheduler.cc', 'tracer/tracee.cc', 'tracer/waits.cc'),
    dependencies: xxhash_dep, include_directories: lib_inc, override_options: ['optimization=1'], cpp_args: test_args)
  simulator_preload = shared_module('preload', files('preload.cc'), name_prefix: '', link_args: '-Wl,--as-needed',
    cpp_args: '-fno-exceptions',
    dependencies: cpp.find_library('dl', required: false))
  if is_variable('litefs_extension')
    simulate = [files('run'), '--build', meson.project_build_root()]
    simulator_settings = {'env': python_env, 'timeout': test_seconds, 'suite': 'slow',
                          'depends': [litefs_exe, litefs_extension, simulator, simulator_preload]}
    test('sim', python, args: [simulate, '--seeds', '1..16'], priority: 1, kwargs: simulator_settings)
    test('sim-repeats', python, args: [simulate, '--seeds', '17..19', '--twice'], kwargs: simulator_settings)
    test('sim-regions', python, args: [simulate, '--with-regions', '--seeds', '1..3'], kwargs: simulator_settings)
    test('sim-more-regions', python, args: [simulate, '--with-regions', '--seeds', '4..100'],
      kwargs: simulator_settings + {'suite': ['slow', 'full'], 'timeout': 4 * test_seconds})
    test('sim-groups', python, args: [simulate, '--with-groups', '--seed', '7'], kwargs: simulator_settings)
    test('sim-more-groups', python, args: [simulate, '--with-groups', '--seeds', '1..40'],
      kwargs: simulator_settings + {'suite': ['slow', 'full'], 'timeout': 4 * test_seconds})
    test('sim-outage', python, args: [simulate, '--seeds', '1..3', files('outage.txt')], kwargs: simulator_settings)
    test('sim-availability', python, args: [files('availability_test.py'), meson.project_build_root()],
      kwargs: simulator_settings)
    test('sim-more', python, args: [simulate, '--seeds', '20..200'],
      kwargs: simulator_settings + {'suite': ['slow', 'full'], 'timeout': 4 * test_seconds})
    if get_option('planted_bugs')
      planted = [files('planted_test.py'), meson.project_build_root()]
      test('sim-planted', python, args: [planted, 'early-backup-sync', 'skipped-majority'], kwargs: simulator_settings)
      test('sim-planted-all', python, args: planted,
        kwargs: simulator_settings + {'suite': ['slow', 'full'], 'timeout': 4 * test_seconds})
    endif
  endif
endif
