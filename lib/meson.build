# One static library a room, bottom up; liblitefs is all of them and the VFS.
room_args = ['-fvisibility=hidden']
# For the rooms that do not work on pages. It keeps the self-contained program under 15 MB.
small_args = get_option('bundle') ? ['-Os'] : []
small_room_args = room_args + small_args

subdir('base')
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
subdir('proxy')
subdir('web')
subdir('services')
subdir('serve')
subdir('embed')
subdir('sql')
