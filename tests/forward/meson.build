# Writes on replicas.
foreach name : ['writes', 'failures']
  test('forward-' + name, python, args: files(name + '_test.py'), priority: 1, kwargs: with_extension)
endforeach
