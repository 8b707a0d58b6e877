# One static library a room, bottom up; liblitefs is all of them and the VFS.
room_args = ['-fvisibility=hidden']
# For the rooms that do not work on pages. They are most of the code.
cold_args = get_option('cold_optimization') == 'same' ? [] : ['-O' + get_option('cold_optimization')]

# The options for a target with that many sources. Our headers cost more to compile than our sources do, so a
# subproject is a unity build too. meson 1.0 miscounts a library's objects if its last unit is full.
unit_options = []
foreach count : range(256)
  foreach size : range(is_top ? get_option('unity_size') : 50, 100000)
    if count == 0 or count % size != 0
      unit_options += [['unity_size=@0@'.format(size)] + (is_top ? [] : ['unity=on'])]
      break
    endif
  endforeach
endforeach

# Whatever links liblitefs or the program takes its parts from these two lists.
library_parts = []
program_parts = []
subdir('precompiled')

# Each folder adds its rooms, with these keys:
#
#   sources, objects   what the room is made of
#   uses               the rooms that it calls
#   dependencies       other libraries, which the room's users get too; those in `private` they do not get
#   is_cold            it does not work on pages
#   is_program_only    it is no part of liblitefs
#   precompiled        the precompiled header that suits it, if that is not 'base'; 'none' has it optimized instead
rooms = {}
subdir('base')
subdir('preload')
subdir('env')
subdir('tls')
subdir('auth')
subdir('config')
subdir('json')
subdir('http')
subdir('changelog')
subdir('sqlite')
subdir('db')
subdir('repl')
subdir('lease')
subdir('node')
subdir('backup')
subdir('sql')
subdir('rows')
subdir('history')
subdir('changes')
subdir('proxy')
subdir('web')
subdir('services')
subdir('serve')
subdir('embed')
subdir('import')
subdir('operations')

# Each room becomes NAME_dep.
foreach name, room : rooms
  needs = [room.get('dependencies', [])]
  foreach used : room.get('uses', [])
    needs += get_variable(used + '_dep')
  endforeach
  is_program_only = room.get('is_program_only', false)
  part = static_library('litefs-' + name, room['sources'], objects: room.get('objects', []),
    dependencies: [needs, room.get('private', []), precompiled[room.get('precompiled', 'base')]],
    include_directories: [lib_inc, public_inc], cpp_args: room_args + (room.get('is_cold', false) ? cold_args : []),
    override_options: unit_options[room['sources'].length()], pic: true,
    build_by_default: with_program or not is_program_only)
  set_variable(name + '_dep',
    declare_dependency(link_with: part, dependencies: needs, include_directories: [lib_inc, public_inc]))
  if is_program_only
    program_parts += part
  else
    library_parts += part
  endif
endforeach
