if has_coordinators
  stories = [files('run'), '--build', meson.project_build_root()]
  stories_settings = with_extension + {'depends': [litefs_exe, litefs_extension, stepped_clock], 'priority': 1,
    'env': with_extension['env'] + ['LITEFS_STEPPED_CLOCK=' + stepped_clock.full_path(),
                                    'LITEFS_PRELOAD=' + preload_library.full_path()]}
  test('stories-coverage', python, args: files('coverage_test.py'), kwargs: stories_settings)
  test('stories', python, args: [stories, meson.current_source_dir() / 'kept'], suite: 'slow', kwargs: stories_settings)
  test('stories-drawn', python, args: [stories, '--seeds', '1..20'], suite: 'slow', kwargs: stories_settings)
  test('stories-files', python, args: [stories, '--with-files', '--seeds', '1..5'], suite: 'slow',
    kwargs: stories_settings)
  test('stories-regions', python, args: [stories, '--with-regions', '--seeds', '1..3'], suite: 'slow',
    kwargs: stories_settings)
  more_stories = stories_settings + {'suite': ['slow', 'full'], 'timeout': 4 * test_seconds}
  test('stories-more-regions', python, args: [stories, '--with-regions', '--seeds', '4..100'], kwargs: more_stories)
  test('stories-groups', python, args: [stories, '--with-groups', '--seeds', '1..30'], kwargs: more_stories)
  test('stories-more', python, args: [stories, '--seeds', '21..300'], kwargs: more_stories)
  test('stories-more-files', python, args: [stories, '--with-files', '--seeds', '6..150'], kwargs: more_stories)
endif
