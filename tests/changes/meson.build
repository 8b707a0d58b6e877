if is_variable('web_settings')
  foreach name : ['command', 'feed', 'recovery']
    test('changes-' + name, python, args: files(name + '_test.py'), kwargs: with_extension)
  endforeach
endif
