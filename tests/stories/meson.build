# SQLite's shell cannot load an extension that is built with a sanitizer.
if has_coordinators and get_option('b_sanitize') == 'none'
  test('stories', python, args: [files('run'), meson.current_source_dir() / 'kept'], suite: 'slow',
    kwargs: with_extension)
  test('stories-drawn', python, args: [files('run'), '--seeds', '1..200', '--jobs', '4'], suite: ['slow', 'full'],
    kwargs: with_extension)
endif
