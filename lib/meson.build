# One static library a room, bottom up; liblitefs is all of them and the VFS.
room_args = ['-fvisibility=hidden']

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
subdir('proxy')
subdir('web')
subdir('services')
subdir('serve')
subdir('embed')
subdir('sql')

install_headers('include/litefs/litefs.h', 'include/litefs/litefs.hpp', subdir: 'litefs')
